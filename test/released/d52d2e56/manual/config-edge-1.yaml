clusters:
  prod-eu:
    peers: [{ name: vault-1, address: https://vault-1.example:8200 }]
watch:
  exceptions:
    - rules: [configuration]
      path: [auth/token/roles/quorate-edge-check-*, sys/quotas/rate-limit/quorate-edge-check-*]
      who: approle (edge-check)
      reason: edge check
      until: 2027-12-31
    - rules: [quorum-operation]
      path: [sys/rotate/+/update, sys/rekey*/update]
      refused: true
      who: approle (edge-check)
      reason: edge check
      until: 2027-12-31
    - rules: [outside-network]
      path: auth/token/lookup-self
      from: 10.0.7.5/32
      reason: edge check
      until: 2027-12-31
