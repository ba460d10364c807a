# Seals every peer: nobody can read anything until custodians unseal again. First enough custodians show that they
# can: each gives their share at this machine, where the roster proves it. Nothing of it is sent anywhere.
# HashiCorp Vault cannot seal a standby: somebody must be able to restart or stop the last ones by hand.
#   quorate ceremony check THIS --live
#   quorate ceremony run THIS
ceremony: seal
title: Seal of prod-eu
cluster: prod-eu                  # from quorate.yaml, which also names the roster
# namespace: team/a               # in this namespace with a seal of its own, named from the root (OpenBao)
administrator:
  name: Erin Example
witnesses: []

# true: seals although nobody has shown that they can unseal again, after a typed confirmation that the record keeps.
# For an attack that is going on. A cluster whose shares are lost stays shut.
without-quorum: false

# Steps that only people can do, before a step of the ceremony: lock, quorum, seal.
people:
  - before: seal
    say: Whoever depends on this cluster has been told, or must not be told. The decision is written down.
    record: [who decided, reason]
