# Proves that a snapshot opens with its shares, and that every entry in it decrypts. A temporary server on this machine
# does that in recovery mode. The cluster, its databases and its audit log are not contacted.
#   quorate ceremony check THIS --live     reads the snapshot, and looks for the server's program
#   quorate ceremony run THIS
ceremony: verify-snapshot
title: Quarterly restore test of prod-eu
cluster: prod-eu                  # from quorate.yaml, which also names the roster

file: /var/backups/vault/prod-eu-20270112T090000Z.snap
# generation: 2                   # of the snapshot's shares, where it has no manifest and several generations fit

# With auto-unseal, the custodians give recovery shares, and this machine needs the seal too:
# seal-config: seal.hcl           # the seal stanza, and the plugin stanza if it has one
# seal-env: [VAULT_TOKEN]         # the variables that the seal reads; the server gets no others

administrator:
  name: Erin Example
witnesses: []

# Steps that only people can do, before a step of the ceremony: check, open. They need a terminal.
people: []
