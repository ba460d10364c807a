# Restores the old shares from the snapshot that a rotation took right before its last call. Use it when that call failed
# half-way and every peer is sealed: neither the old nor the new shares open one, nor does an auto-unseal seal.
# As long as one peer is unsealed, resume the rotation instead, which loses nothing, and restart and seal nothing; the
# rotation says so when it cannot be completed. Everything that was written after the snapshot is lost.
ceremony: recover
title: Recovery of prod-eu
cluster: prod-eu # from quorate.yaml
administrator:
  name: Erin Example
witnesses: []

# The folder of the failed rotation: its record names the snapshot, and the hash that it must have.
record: records/ROTATION
# snapshot: /safe/ROTATION.snapshot-1   # where the snapshot is now, when it was moved
# roster: prod-eu.roster.yaml           # of the shares from before the rotation; the cluster's own when left out
# peer: vault-1                         # which starts with an empty data folder; the first one when left out

# Steps that only people can do, before a step of the ceremony: check, empty, initialise, restore, restart, unseal,
# identity, remains. What is written down goes into the record.
people:
  - before: check
    say: Everybody confirms that no peer is unsealed, and that the shares of neither generation open one.
    record: [who is present, which shares were tried]
