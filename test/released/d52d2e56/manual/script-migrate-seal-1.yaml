ceremony: migrate-seal
title: prod-eu moves to auto-unseal
cluster: prod-eu
from: shamir
to: transit
stanza: | # omit the token: the servers read it from VAULT_TOKEN
  seal "transit" {
    address    = "https://keys.example:8200"
    mount_path = "transit/"
    key_name   = "prod-eu"
  }
try-seal:
  token-file: seal.token # the token that the servers will use; mode 0600
  ca: keys-ca.pem # optional if this machine already trusts the key service's CA
