clusters:
  prod:
    peers: [{ name: vault-1, address: https://vault-1.example:8200 }]
watch:
  exceptions:
    - rules: [privileged-path]
      path: sys/storage/raft/snapshot
      operation: read
      who: approle (backup) # the identity, as the alert shows it
      from: 10.0.7.0/24
      reason: the nightly backup
      until: 2027-06-30
    - rules: [configuration, sealed, unsealed] # a maintenance window
      reason: update to OpenBao 2.8
      since: 2027-01-12T18:00:00Z
      until: 2027-01-12T22:00:00Z
  rules:
    - name: payroll
      severity: critical # or warning (default), info
      paths: [kv/data/payroll/*] # + matches one segment, * any text; include any namespace, as in team/kv/...
      operations: [read] # default: all. To match writes, list both create and update
      why: Only the payroll job reads these.
      next: Ask the payroll team.
