# Restores a Raft snapshot. Everything that was written after the snapshot is lost.
#   quorate ceremony check THIS --live     checks the snapshot and the servers, and changes nothing
#   quorate ceremony run THIS
# By default the snapshot is restored to one empty peer, and the others join it. The old cluster must be stopped.
ceremony: restore-snapshot
title: Restore of prod-eu
cluster: prod-eu                  # from quorate.yaml, with the addresses of the servers to restore onto

file: /var/backups/vault/prod-eu-20270112T090000Z.snap
# generation: 2                   # the snapshot's share generation, if it has no manifest and several match

# in-place: true                  # replace the data of the running cluster, after saving a snapshot of it
# peer: vault-1                   # the peer to start with an empty data folder; default: the first
# join: false                     # restore only that peer
# restart-command: ssh "$QUORATE_PEER_HOST" sudo systemctl restart vault   # otherwise an operator is asked

administrator:
  name: Erin Example
witnesses: []

# Manual steps. Each runs before a ceremony step; `quorate ceremony check` lists the steps.
people:
  - before: restore
    say: Everybody confirms the cluster and the time of the snapshot, and that later writes may be lost.
    record: [who is present, who decided]
