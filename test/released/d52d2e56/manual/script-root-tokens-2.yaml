ceremony: root-token
title: A login for Erin Example
cluster: prod-eu
administrator: { name: Erin Example }
witnesses: []
plan:
  - action: write
    path: sys/auth/cert
    data: { type: cert }
  - action: write
    path: sys/policies/acl/administrators
    data:
      policy: | # restrict this policy to the paths that your administrators need
        path "*" { capabilities = ["create", "read", "update", "delete", "list", "sudo"] }
  - action: write
    path: auth/cert/certs/erin
    data:
      token_policies: [administrators]
      token_ttl: 1h
      certificate: |
        -----BEGIN CERTIFICATE-----
        (the content of erin.pem)
        -----END CERTIFICATE-----
