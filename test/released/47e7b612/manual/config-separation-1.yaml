clusters:
  eu:
    peers: [{ name: eu-1, address: https://vault.eu.example:8200 }]
people:
  - [asmith, alice.smith@example.com]
