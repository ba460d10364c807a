ceremony: root-token
title: Allow one restore
cluster: prod-eu
plan:
  - action: write
    path: sys/policies/acl/restore
    data:
      policy: |
        path "sys/storage/raft/snapshot" { capabilities = ["update"] }
        path "sys/storage/raft/snapshot-force" { capabilities = ["update"] }
  - action: write
    path: auth/approle/role/ceremony
    data: { token_policies: [ceremony, restore] }
