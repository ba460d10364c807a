clusters:
  prod-eu:
    ca: ca.pem
    peers:
      - { name: vault-1, address: https://edge.example:8201, server-name: vault-1.example }
      - { name: vault-2, address: https://edge.example:8202, server-name: vault-2.example }
      - { name: vault-3, address: https://edge.example:8203, server-name: vault-3.example }

edge:
  prod-eu:
    proxies: [10.0.0.9] # their addresses, as the servers see them
    servers: # where the peers are behind them
      vault-1: { address: 10.0.0.1 }
      vault-2: { address: 10.0.0.2 }
      vault-3: { address: 10.0.0.3 }
    networks:
      - { network: 10.20.0.0/16 } # one node behind each address
      - { network: 198.51.100.0/24, nodes: 50 } # a site behind NAT
