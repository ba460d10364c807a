clusters:
  eu:
    ca: eu.pem
    peers: [{ name: eu-1, address: https://vault.eu.example:8200 }]
  us:
    ca: us.pem
    peers: [{ name: us-1, address: https://vault.us.example:8200 }]
wallets:
  treasury:
    threshold: 2
    nodes:
      north: # its store is at mpc/ of that cluster (or of a namespace: path)
        cluster: eu
        # `quorate shares enroll` creates it on the node, and prints this line
        signing-key: 'ed25519:oJql9HpnWYAv+VX43C0qFKXJnSO+l/hkEn/5ODRVpPA='
        network: [10.1.0.0/24]
        auth: { method: approle, role-id: north, secret-id-file: north.secret-id }
        # its secret id lasts, so that the node can start again while nobody is there
        role: { method: approle, secret-id-uses: 0, secret-id-ttl: 0s }
      south:
        cluster: us
        signing-key: 'ed25519:CqeFLBVbnXiQJwcOVY6GQjF+vYlEFO0PN4yTv1cZ6AE='
        network: [10.2.0.0/24]
        auth: { method: approle, role-id: south, secret-id-file: south.secret-id }
        role: { method: approle, secret-id-uses: 0, secret-id-ttl: 0s }
