clusters:
  prod-eu:
    peers: [{ name: vault-1, address: 'https://vault-1.example:8200' }]
    auth:
      method: approle
      mount: approle
      role-id: 34c85f8f-ce86-c329-b63f-098192d7ba02
      secret-id-file: ceremony-login.secret-id
