# A new term of the keyring: what the server writes from now on is encrypted with a new key. What was written before
# stays readable under its old term. No share changes and no custodian is needed. After a compromise run it after
# rotate-root-key: the old shares lead to data under the old term only, until that data is written again.
#   quorate ceremony check THIS --live     shows the term of now, and the automatic rotation
#   quorate ceremony run THIS
ceremony: rotate-keyring
title: New keyring term on prod-eu
cluster: prod-eu                  # from quorate.yaml
# namespace: team/a               # in this namespace with a seal of its own, named from the root (OpenBao)
administrator:
  name: Erin Example
witnesses: []

# Steps that only people can do, before a step of the ceremony: lock, rotate, unlock.
people: []
