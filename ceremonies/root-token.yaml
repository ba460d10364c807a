# Generates a root token from the custodians' shares, applies the plan below with it, and revokes it, even if the
# ceremony fails, so that no extra root token remains. Edit, review and commit this file; then
#   quorate ceremony check THIS --live     shows what the plan will change on the server; changes nothing
#   quorate ceremony run THIS
ceremony: root-token
title: The database team's policy on prod-eu
cluster: prod-eu                  # from quorate.yaml, which also names the roster and the administrator's auth method
# namespace: team/a               # run in this sealable namespace; give its full path (OpenBao)
administrator:
  name: Erin Example
witnesses: []

# The only actions that use the root token, in this order. Paths are API paths without /v1/.
#   read     the response must contain the fields of `expect`; without `expect`, the field names are recorded
#   write    skipped if the server already matches; otherwise written, and verified by reading it back
#   delete   deleted, and verified by reading it back
# Do not put secrets here: the plan is saved in the record, which every participant reads.
plan:
  - action: read
    path: sys/auth/approle
    expect: { type: approle }
  - action: write
    path: sys/policies/acl/database-team
    data:
      policy: |
        path "database/roles/*" { capabilities = ["create", "read", "update", "delete", "list"] }

# true: accept a share that is not in the roster, or predates a rotation, after a typed confirmation that is
# recorded.
unlisted-share: false

# Manual steps. Each runs before one of these steps: lock, count, plan, use, compare, unlock.
# An objection stops the ceremony unless it is overruled with a reason. Answer "none" or "nothing" for no objection.
people:
  - before: use
    say: The administrator reads aloud what the plan changes. Does anybody object?
    record: [objections]
