# Makes the old shares valid again by restoring the snapshot that a rotation saved just before its final request. Use it
# if that request failed partway, every peer is sealed, and neither the old shares, the new shares nor auto-unseal work.
# If any peer is still unsealed, do not restart or seal it: resume the rotation, which loses no data, and reports
# if it cannot be completed. A recovery loses everything that was written after the snapshot.
ceremony: recover
title: Recovery of prod-eu
cluster: prod-eu # from quorate.yaml
administrator:
  name: Erin Example
witnesses: []

# The failed rotation's record folder. The record contains the snapshot's path and hash.
record: records/ROTATION
# snapshot: /safe/ROTATION.snapshot-1   # the snapshot's current path, if it was moved
# roster: prod-eu.roster.yaml           # the roster from before the rotation; default: the cluster's roster
# peer: vault-1                         # the peer to start with an empty data folder; default: the first

# Manual steps. Each runs before one of these steps: check, empty, initialise, restore, restart, unseal,
# identity, remains. The answers are saved in the record.
people:
  - before: check
    say: Everybody confirms that no peer is unsealed, and that the shares of neither generation open one.
    record: [who is present, which shares were tried]
