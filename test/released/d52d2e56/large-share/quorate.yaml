clusters:
  north:
    ca: north.ca.pem
    auth:
      method: token-file
      file: north.token
    peers:
      - name: north
        address: https://127.0.0.1:29802
  south:
    ca: south.ca.pem
    auth:
      method: token-file
      file: south.token
    peers:
      - name: south
        address: https://127.0.0.1:22266
wallets:
  large:
    threshold: 2
    backup: none
    verifier:
      program: /usr/bin/cksum
      reads-share: true
    nodes:
      north:
        cluster: north
        signing-key: ed25519:pRgJrLJ8g/agwpNW/1DVpSqOQzpkuHXRZtaLE/ejoIs=
      south:
        cluster: south
        signing-key: ed25519:K6rPxuaoQ9CT7ZgjGwx8cmwIIShrXYDeyxppEry+nnE=
