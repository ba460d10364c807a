# New recovery shares for a cluster that a seal of its own opens: n, threshold and custodians may change. Edit, review and commit
# this file; then
#   quorate ceremony check THIS --live     compares it with the real cluster and changes nothing
#   quorate ceremony run THIS
# The new shares are encrypted to their holders, read by all of them, and verified before they take effect. Until the
# last call the old shares are live; whatever happens in it, quorate finds out which are, and repairs it.
ceremony: rotate-recovery-key
title: Recovery key rotation of prod-eu
cluster: prod-eu                  # from quorate.yaml, which also names the roster of today's holders

shares: 3                         # one for each custodian below
threshold: 2

administrator:
  name: Erin Example
  ssh: { fingerprint: "SHA256:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA0" }
custodians:                       # who will hold the new shares
  - name: Alice Example
    pgp: { file: keys/alice.asc, fingerprint: 1111 1111 1111 1111 1111  1111 1111 1111 1111 1111 }
    ssh: { fingerprint: "SHA256:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA1" }
  - name: Bo Example
    pgp: { file: keys/bo.asc, fingerprint: 2222 2222 2222 2222 2222  2222 2222 2222 2222 2222 }
    ssh: { fingerprint: "SHA256:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA2" }
  - name: Chris Example
    pgp: { file: keys/chris.asc, fingerprint: 3333 3333 3333 3333 3333  3333 3333 3333 3333 3333 }
    ssh: { fingerprint: "SHA256:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA3" }
witnesses:
  - name: Wanda Example
    ssh: { fingerprint: "SHA256:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA6" }

# From right before the last call; with it the old shares open the cluster as it was. Default folder: beside the record.
snapshot:
  kept: on the encrypted disk of the ceremony laptop
  destroyed: a week later, by Erin Example with a witness

# Before a step of the ceremony: open, collect, fetch, prove, snapshot, verify, settle, live, retire, unlock.
people:
  - before: open
    say: Look at the disk of every peer. An audit device that is full stops all calls, and cannot be seen from here.
    record: [free space for audit logs, audit stanzas are the same on all peers]
  - before: collect
    say: Read the number of each tamper-evident bag aloud, then open it.
    record: [bag numbers, condition]
  - before: retire
    say: Bring the old shares together once more. They are shown to be dead, and are destroyed afterwards.
    record: [how they are destroyed]
