# Sets up tickets (single-operation Vault tokens) on an existing cluster, so that custodians can join ceremonies from
# their own machines without Vault credentials.
# Equivalent to `remote-custodians: true` in an init script. Edit, review and commit this file; then
#   quorate ceremony check THIS --live     shows what the plan will change on the server; changes nothing
#   quorate ceremony run THIS              with the custodians present, or with manually issued tickets
# With an administrator's token, `quorate adopt --remote-custodians yes` does this without a root token.
ceremony: root-token
title: Tickets for the remote custodians of prod-eu
cluster: prod-eu                  # from quorate.yaml
administrator:
  name: Erin Example
witnesses: []

plan:
  # The last action replaces the policies of the ceremony's AppRole role, so this one first checks that none is lost.
  # If your role has a different path or different policies, change both actions.
  - action: read
    path: auth/approle/role/ceremony
    expect: { token_policies: [ceremony] }

  # Do not change the next three actions: a remote ceremony checks that the token role and its policy are unmodified.
  - action: write
    path: sys/policies/acl/quorate-custodian
    data:
      policy: |
        # Remote custodians: read the status of an operation and submit a share.
        # OpenBao
        path "sys/rotate/root/init" { capabilities = ["read"] }
        path "sys/rotate/root/update" {
          capabilities = ["update"]
          required_parameters = ["key", "nonce"]
          allowed_parameters = { "key" = [], "nonce" = [] }
        }
        path "sys/rotate/root/verify" {
          capabilities = ["read", "update"]
          allowed_parameters = { "key" = [], "nonce" = [] }
        }
        path "sys/rotate/recovery/init" { capabilities = ["read"] }
        path "sys/rotate/recovery/update" {
          capabilities = ["update"]
          required_parameters = ["key", "nonce"]
          allowed_parameters = { "key" = [], "nonce" = [] }
        }
        path "sys/rotate/recovery/verify" {
          capabilities = ["read", "update"]
          allowed_parameters = { "key" = [], "nonce" = [] }
        }
        path "sys/generate-root-token/attempt" { capabilities = ["read"] }
        path "sys/generate-root-token/update" {
          capabilities = ["update"]
          required_parameters = ["key", "nonce"]
          allowed_parameters = { "key" = [], "nonce" = [] }
        }
        # HashiCorp Vault
        path "sys/rekey/init" { capabilities = ["read"] }
        path "sys/rekey/update" {
          capabilities = ["update"]
          allowed_parameters = { "key" = [], "nonce" = [] }
        }
        path "sys/rekey/verify" {
          capabilities = ["read", "update"]
          allowed_parameters = { "key" = [], "nonce" = [] }
        }
        path "sys/rekey-recovery-key/init" { capabilities = ["read"] }
        path "sys/rekey-recovery-key/update" {
          capabilities = ["update"]
          allowed_parameters = { "key" = [], "nonce" = [] }
        }
        path "sys/rekey-recovery-key/verify" {
          capabilities = ["read", "update"]
          allowed_parameters = { "key" = [], "nonce" = [] }
        }
        path "sys/generate-root/attempt" { capabilities = ["read"] }
        path "sys/generate-root/update" {
          capabilities = ["update"]
          allowed_parameters = { "key" = [], "nonce" = [] }
        }
        # Invitations and receipts
        path "quorate/data/remote/+/invitation" { capabilities = ["read"] }
        path "quorate/data/remote/+/receipts/*" { capabilities = ["create", "update"] }
  - action: write
    path: sys/policies/acl/ceremony-remote
    data:
      policy: |
        # The ceremony login: issue tickets, send invitations and read receipts.
        path "auth/token/create/quorate-custodian" { capabilities = ["create", "update"] }
        path "auth/token/roles/quorate-custodian" { capabilities = ["read"] }
        path "quorate/data/remote/*" { capabilities = ["create", "read", "update"] }
        path "quorate/metadata/remote/*" { capabilities = ["list", "read", "delete"] }
  - action: write
    path: auth/token/roles/quorate-custodian
    data:
      allowed_policies: [quorate-custodian]
      allowed_policies_glob: []
      allowed_entity_aliases: []
      token_no_default_policy: true
      orphan: true
      renewable: false
      token_type: service
      token_explicit_max_ttl: 28800

  - action: write
    path: auth/approle/role/ceremony
    data: { token_policies: [ceremony, ceremony-remote] }
