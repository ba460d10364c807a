name: Bo Example
pgp: 5B66D5F7FA35CF2E593327EF78150F8A695129E1
ssh: SHA256:X9U9lG35hTo41avq51Vs9oQ/NNwRMUXE0vEbjiaOEFY
protection: age
age-identities:
  - /tmp/desk/cluster/age-identity.txt
