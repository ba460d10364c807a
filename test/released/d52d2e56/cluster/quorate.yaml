records: ceremonies
clusters:
  prod-eu:
    peers:
      - name: peer-1
        address: https://127.0.0.1:26798
    ca: ca.pem
    roster: roster.yaml
    auth:
      method: approle
      mount: approle
      role-id: 855c1bde-9d37-d391-ed0a-3fcffdd244bc
      secret-id-file: ceremony-login.secret-id
