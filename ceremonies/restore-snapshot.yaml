# Restores a Raft snapshot. Everything that was written after the snapshot is lost.
#   quorate ceremony check THIS --live     checks the snapshot and the servers, and changes nothing
#   quorate ceremony run THIS
# By default the snapshot goes into one empty peer, and the others join it. The old cluster must be off.
ceremony: restore-snapshot
title: Restore of prod-eu
cluster: prod-eu                  # from quorate.yaml, with the addresses of the servers to restore onto

file: /var/backups/vault/prod-eu-20270112T090000Z.snap
# generation: 2                   # of the snapshot's shares, where it has no manifest and several generations fit

# in-place: true                  # replace the data of the cluster that serves now; its state is saved first
# peer: vault-1                   # which starts with an empty data folder; the first one by default
# join: false                     # restore that peer alone
# restart-command: ssh "$QUORATE_PEER_HOST" sudo systemctl restart vault   # otherwise an operator is asked

administrator:
  name: Erin Example
witnesses: []

# Steps that only people can do, before a step of the ceremony; `quorate ceremony check` lists the steps.
people:
  - before: restore
    say: Everybody confirms the cluster and the time of the snapshot, and that later writes may be lost.
    record: [who is present, who decided]
