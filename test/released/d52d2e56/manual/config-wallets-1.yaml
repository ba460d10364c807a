clusters:
  eu:
    ca: eu.pem
    auth: { method: token-file, file: eu.token } # how an operator logs in
    peers: [{ name: eu-1, address: https://vault.eu.example:8200 }]
  us:
    ca: us.pem
    auth: { method: token-file, file: us.token }
    peers: [{ name: us-1, address: https://vault.us.example:8200 }]
wallets:
  treasury:
    threshold: 2
    nodes:
      north: # the store is mounted at mpc/ in the cluster (or in namespace:, if set)
        cluster: eu
        # the line printed by `quorate shares enroll`
        signing-key: 'ed25519:oJql9HpnWYAv+VX43C0qFKXJnSO+l/hkEn/5ODRVpPA='
        network: [10.1.0.0/24]
        auth: { method: approle, role-id: treasury-north, secret-id-file: north.secret-id }
        # a reusable SecretID that never expires lets the node restart unattended
        role: { method: approle, secret-id-uses: 0, secret-id-ttl: 0s }
      south:
        cluster: us
        signing-key: 'ed25519:CqeFLBVbnXiQJwcOVY6GQjF+vYlEFO0PN4yTv1cZ6AE='
        network: [10.2.0.0/24]
        auth: { method: approle, role-id: treasury-south, secret-id-file: south.secret-id }
        role: { method: approle, secret-id-uses: 0, secret-id-ttl: 0s }
