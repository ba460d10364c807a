clusters:
  prod-eu:
    peers: [{ name: vault-1, address: https://vault-1.example:8200 }]
edge:
  prod-eu:
    proxies: [10.0.0.9]
    clients:
      paths: [kv/data/app/*] # besides logins, credentials, and a program's own token and leases
    limits:
      logins: { per-node: 20, paths: [auth/approle] }
      credentials: { per-node: 20, paths: [database/creds/*] }
