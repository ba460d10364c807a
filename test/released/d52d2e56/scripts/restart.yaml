# A rolling restart or upgrade, without downtime. Edit, review and commit this file; then
#   quorate ceremony check THIS --live     checks the script against the cluster; changes nothing
#   quorate restart THIS
# The shares are entered once, and verified before the first peer is stopped. Standbys restart first, then the
# active node steps down. The ceremony stops at the first peer that does not come back.
ceremony: restart
title: Rolling restart of prod-eu
cluster: prod-eu                  # from quorate.yaml, which also names the roster

# Runs in sh, in this file's folder, once for each peer. Without it, an operator is asked to restart each server.
# restart-command: ssh "$QUORATE_PEER_HOST" sudo systemctl restart vault
# restart-command: kubectl --namespace vault delete pod "$QUORATE_PEER"

# to-version: 2.0.1               # an upgrade: the command installs this version, and every peer must report it
# peers: [vault-2]                # default: all
# timeout-seconds: 300            # how long a peer may take to respond, and again to catch up

# An upgrade saves a snapshot first. With this entry, a plain restart does too.
# snapshot:
#   kept: on the encrypted disk of the ceremony laptop
#   destroyed: a week later, by Erin Example

administrator:
  name: Erin Example
witnesses: []

# Manual steps. Each runs before one of these steps: lock, prove, snapshot, standbys, active, confirm,
# unlock. They need a terminal.
people: []
