# Describes the snapshot beside it. Nothing here is secret. Keep both together.
manifest: 1
cluster: south
cluster-id: 0f0204de-9c79-f2fc-bea7-4dbb49c20fa6
server: openbao
version: 2.7.2
taken: "2026-12-28T03:57:15.000Z"
raft-index: 101
size: 46105
digest: sha256:955774dee282c513207c3a37e80685eb1ed1b30acb78f051b8d4bd69aa166ee5
seal: shamir
shares: 1
threshold: 1
key-id: sha256:34d79534df2bf3c206089d3b9e6edd9c1a00ed28b64a8a37219a9ac778ae3415
addresses:
  - https://127.0.0.1:22266
