# Describes the snapshot beside it. Nothing here is secret. Keep both together.
manifest: 1
cluster: prod-eu
cluster-id: 99a4a26b-e939-2105-2538-8f8cc5e0918d
server: openbao
version: 2.7.2
taken: "2026-12-28T03:48:38.000Z"
raft-index: 75
size: 33305
digest: sha256:b95e9ce5f5475b5481658feb1ed663f86cd2d08ccafe59e925d3064f43c0e0ba
seal: shamir
shares: 3
threshold: 2
key-id: sha256:69c11a81ee66ab4c01cb770f840d60e631b30f530784f5d149183a5849c6b7a1
addresses:
  - https://127.0.0.1:20558
  - https://127.0.0.1:22610
  - https://127.0.0.1:30804
roster:
  cluster: prod-eu
  cluster-id: 99a4a26b-e939-2105-2538-8f8cc5e0918d
  generation: 1
  threshold: 2
  seal: shamir
  shares:
    - holder: Alice Example
      x: be
      fingerprint:
        salt: 1d183dc324b5fcbe8180369676a1577d
        sha256: 9810691742507198119bb6f3ba1f34919688bc29cfe6052933c99f4935070a9a
      pgp: 2CA36D72A0705DE4012A8DCA20CC3C7ECD925EA6
      ssh: SHA256:J0GY25Bo8j9J+YwwYuN2gBq6ZH8+6a+ILO+dTuEGrEU
      status: proved
      proved-at: "2026-12-28T03:48:23.356Z"
    - holder: Bo Example
      x: a2
      fingerprint:
        salt: a92ddd15adf6cde46d7b30d4cc8f35ec
        sha256: 65eb2aead09224bf67be5ac586b97f7f9dc1a8d69dca7de298f573901d7b6ede
      pgp: 5B66D5F7FA35CF2E593327EF78150F8A695129E1
      ssh: SHA256:X9U9lG35hTo41avq51Vs9oQ/NNwRMUXE0vEbjiaOEFY
      status: proved
      proved-at: "2026-12-28T03:48:23.252Z"
    - holder: Cleo Example
      x: 3b
      fingerprint:
        salt: 4d37788d121a60290425646f101c52df
        sha256: ca7164cc3877195e8d0d5365f2b6f7caf4c7fcf8a051aa41d328d273c7505010
      pgp: 2B5621EC02CE981AA973BD44162CF65C67B8CC68
      ssh: SHA256:Litymuu3fEtEVZ9bWMtWFglXsnpnJabwXCAietPZSv8
      status: proved
      proved-at: "2026-12-28T03:48:23.446Z"
