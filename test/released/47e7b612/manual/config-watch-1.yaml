clusters:
  prod:
    peers: [{ name: vault-1, address: https://vault-1.example:8200 }]
watch:
  auth: { method: approle, role-id: 6d2b1a44-8d0f-4e3a-9b1e-2f5f0c1d7e90, secret-id-file: watch.key }
