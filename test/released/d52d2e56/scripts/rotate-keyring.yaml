# Rotates the encryption key: new writes use a new keyring term, and existing data stays readable under its old term.
# The key shares do not change, and no custodian is needed. After a compromise, run it after rotate-root-key: the old
# shares then expose only data under the old term, until that data is rewritten.
#   quorate ceremony check THIS --live     shows the current term and the automatic rotation settings
#   quorate ceremony run THIS
ceremony: rotate-keyring
title: New keyring term on prod-eu
cluster: prod-eu                  # from quorate.yaml
# namespace: team/a               # run in this sealable namespace; give its full path (OpenBao)
administrator:
  name: Erin Example
witnesses: []

# Manual steps. Each runs before one of these steps: lock, rotate, unlock.
people: []
