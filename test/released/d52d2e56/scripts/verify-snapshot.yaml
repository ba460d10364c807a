# Verifies that a snapshot unseals with its shares, and that every entry decrypts, on a temporary local server in
# recovery mode. The cluster, its databases and its audit log are not contacted.
#   quorate ceremony check THIS --live     reads the snapshot, and finds the server binary
#   quorate ceremony run THIS
ceremony: verify-snapshot
title: Quarterly restore test of prod-eu
cluster: prod-eu                  # from quorate.yaml, which also names the roster

file: /var/backups/vault/prod-eu-20270112T090000Z.snap
# generation: 2                   # the snapshot's share generation, if it has no manifest and several match

# With auto-unseal, the custodians submit recovery key shares, and this machine needs the seal too:
# seal-config: seal.hcl           # the seal stanza, and the plugin stanza if it has one
# seal-env: [VAULT_TOKEN]         # environment variables for the seal; the server gets no others

administrator:
  name: Erin Example
witnesses: []

# Manual steps. Each runs before one of these steps: check, open. They need a terminal.
people: []
