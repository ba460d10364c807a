clusters:
  prod-eu:
    peers: [{ name: vault-1, address: 'https://vault-1.example:8200' }]
    namespaces:
      - path: team/a # from the root
        roster: team-a.yaml
