# Who holds which share of prod-eu: generation 2. Nothing here is secret.
# fingerprint.sha256 is SHA-256 over the bytes of salt and share:
#   printf %s%s "$salt" "$share" | xxd -r -p | sha256sum
cluster: prod-eu
cluster-id: 99a4a26b-e939-2105-2538-8f8cc5e0918d
generation: 2
threshold: 2
seal: shamir
shares:
  - holder: Alice Example
    x: "53"
    fingerprint:
      salt: e0c76754b26145c5e62dcad10e55665d
      sha256: e4e88b5161ec9c3dbe34f7120508c2fb6bf5230936bbcb95d518012f9fb0f783
    pgp: 2CA36D72A0705DE4012A8DCA20CC3C7ECD925EA6
    ssh: SHA256:J0GY25Bo8j9J+YwwYuN2gBq6ZH8+6a+ILO+dTuEGrEU
    status: proved
    proved-at: "2026-12-28T03:48:55.352Z"
  - holder: Bo Example
    x: bb
    fingerprint:
      salt: 4e611c37b71daeb120c8a69b5e6feb59
      sha256: eaaa27679cd551e6a80fd8d14305f7242c7bb003d5db217fbd830001e106343b
    pgp: 5B66D5F7FA35CF2E593327EF78150F8A695129E1
    ssh: SHA256:X9U9lG35hTo41avq51Vs9oQ/NNwRMUXE0vEbjiaOEFY
    status: proved
    proved-at: "2026-12-28T03:48:55.686Z"
  - holder: Cleo Example
    x: "64"
    fingerprint:
      salt: b8d692496724b4953509b1fb50810d77
      sha256: 560a854f507e716fbcfa3014e5f0c84059db7dd32de6f0736e8189f7cc52f615
    pgp: 2B5621EC02CE981AA973BD44162CF65C67B8CC68
    ssh: SHA256:Litymuu3fEtEVZ9bWMtWFglXsnpnJabwXCAietPZSv8
    status: proved
    proved-at: "2026-12-28T03:48:55.822Z"
previous:
  - generation: 1
    holder: Alice Example
    x: be
    fingerprint:
      salt: 1d183dc324b5fcbe8180369676a1577d
      sha256: 9810691742507198119bb6f3ba1f34919688bc29cfe6052933c99f4935070a9a
  - generation: 1
    holder: Bo Example
    x: a2
    fingerprint:
      salt: a92ddd15adf6cde46d7b30d4cc8f35ec
      sha256: 65eb2aead09224bf67be5ac586b97f7f9dc1a8d69dca7de298f573901d7b6ede
  - generation: 1
    holder: Cleo Example
    x: 3b
    fingerprint:
      salt: 4d37788d121a60290425646f101c52df
      sha256: ca7164cc3877195e8d0d5365f2b6f7caf4c7fcf8a051aa41d328d273c7505010
