clusters:
  prod:
    peers: [{ name: vault-1, address: https://vault-1.example:8200 }]
watch:
  logs: [/var/log/openbao/audit.log]
  alertmanager:
    address: http://127.0.0.1:9093 # also: ca, token-file
  manual: https://wiki.example/quorate-watch # where your people find this page
