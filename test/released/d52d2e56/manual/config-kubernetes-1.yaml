clusters:
  prod-eu:
    kubernetes:
      context: prod-eu
      namespace: vault
      selector: app.kubernetes.io/name=vault
    ca: ca.pem
    roster: roster.yaml
