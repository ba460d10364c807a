ceremony: root-token
title: The database team's policy on prod-eu
cluster: prod-eu
administrator: { name: Erin Example }
witnesses: []
plan:
  - action: read
    path: sys/auth/approle
    expect: { type: approle } # stops the ceremony if the response does not match
  - action: write
    path: sys/policies/acl/database-team
    data:
      policy: |
        path "database/roles/*" { capabilities = ["create", "read", "update", "delete", "list"] }
