clusters:
  prod:
    peers: [{ name: vault-1, address: https://vault-1.example:8200 }]
watch:
  false-alarms-a-month: 4
