clusters:
  prod-eu:
    peers: [{ name: vault-1, address: https://vault-1.example:8200 }]
watch:
  exceptions:
    - rules: [configuration]
      about: quorate-edge-check-
      who: approle (edge-check)
      reason: edge check
      until: 2027-12-31
    - rules: [quorum-operation]
      about: sys/rotate/root/update, which was refused
      who: approle (edge-check)
      reason: edge check
      until: 2027-12-31
