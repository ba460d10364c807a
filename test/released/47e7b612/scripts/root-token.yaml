# Generates a root token by quorum, does the plan below with it, and revokes it, however the ceremony ends: there are
# as many root tokens afterwards as before. Edit, review and commit this file; then
#   quorate ceremony check THIS --live     shows what the plan will change on the real server; changes nothing
#   quorate ceremony run THIS
ceremony: root-token
title: The database team's policy on prod-eu
cluster: prod-eu                  # from quorate.yaml, which also names the roster and the administrator's login
# namespace: team/a               # in this namespace with a seal of its own, named from the root (OpenBao)
administrator:
  name: Erin Example
witnesses: []

# All that is done with the token, in this order; nothing else is. Paths are API paths without /v1/.
#   read     what is there must have the fields of `expect`; without `expect` the record names the fields found
#   write    compared first, left out when it is there already, read back afterwards
#   delete   read back as gone
# No secret has a place here: the plan is in the record, and everybody reads it.
plan:
  - action: read
    path: sys/auth/approle
    expect: { type: approle }
  - action: write
    path: sys/policies/acl/database-team
    data:
      policy: |
        path "database/roles/*" { capabilities = ["create", "read", "update", "delete", "list"] }

# Lets a share through that is in no roster, or of an older generation, after a typed confirmation that the record keeps.
unlisted-share: false

# Steps that only people can do, before a step of the ceremony: lock, count, plan, use, compare, unlock.
# An answer under objections stops the ceremony (none, or nothing, is no objection), until it is overruled for a reason.
people:
  - before: use
    say: The administrator reads what the plan changes, and the nonce as it is shown, aloud. Does anybody object?
    record: [objections]
