# Issues new recovery key shares for a cluster with auto-unseal. The share count, threshold and custodians may change.
# Edit, review and commit this file; then
#   quorate ceremony check THIS --live     checks the script against the cluster; changes nothing
#   quorate ceremony run THIS
# Each new share is encrypted to its custodian, decrypted by them, and verified before it takes effect. The old
# shares stay valid until the final request. If that request fails, quorate determines which shares are valid, and
# repairs the cluster.
ceremony: rotate-recovery-key
title: Recovery key rotation of prod-eu
cluster: prod-eu                  # from quorate.yaml, which also names the roster of the current custodians

shares: 3                         # one for each custodian below
threshold: 2

administrator:
  name: Erin Example
  ssh: { fingerprint: "SHA256:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA0" }
custodians:                       # the custodians of the new shares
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

# A snapshot is saved just before the final request, by default next to the record. The old shares apply to it.
snapshot:
  kept: on the encrypted disk of the ceremony laptop
  destroyed: a week later, by Erin Example with a witness

# Manual steps. Each runs before one of these steps:
# open, collect, fetch, prove, snapshot, verify, settle, live, retire, unlock.
people:
  - before: open
    say: Look at the disk of every peer. An audit device that is full stops all calls, and cannot be seen from here.
    record: [free space for audit logs, audit stanzas are the same on all peers]
  - before: collect
    say: Read the number of each tamper-evident bag aloud, then open it.
    record: [bag numbers, condition]
  - before: retire
    say: Bring the old shares together once more. They are shown to be dead. Keep them until the new snapshot is tested.
    record: [when and how they will be destroyed]
