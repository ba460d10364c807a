# The optional keys that are new in this release, and that the manual's complete examples omit.
clusters:
  eu:
    kubernetes:
      context: prod-eu
      namespace: vault
      selector: app.kubernetes.io/name=vault
      port: 8200
      server-name: vault.eu.example
      accept-plaintext: false
  us:
    peers: [{ name: us-1, address: https://vault.us.example:8200 }]
    proxy: socks5://bastion.example:1080
  ap:
    peers: [{ name: ap-1, address: https://vault.ap.example:8200 }]
    proxy: none
watch:
  exceptions:
    - rules: [snapshot]
      path: [sys/storage/raft/snapshot]
      operation: [read]
      refused: false
      reason: hourly backup
      until: 2027-06-30
