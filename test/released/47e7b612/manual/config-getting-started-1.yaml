clusters:
  prod-eu:
    peers: # every server, by its own address and not by a load balancer's
      - { name: vault-1, address: 'https://vault-1.example:8200' }
      - { name: vault-2, address: 'https://vault-2.example:8200' }
      - { name: vault-3, address: 'https://vault-3.example:8200' }
    ca: ca.pem # the authority that issued the servers' certificates
    roster: roster.yaml # does not exist yet: the initialisation writes it
