# Seals every peer: no data can be read until the cluster is unsealed. First, a threshold of custodians enter their
# shares on this machine, to verify that they can unseal it. The shares are checked against the roster, and not sent.
# HashiCorp Vault cannot seal a standby: an operator must be able to restart or stop the last peers manually.
#   quorate ceremony check THIS --live
#   quorate ceremony run THIS
ceremony: seal
title: Seal of prod-eu
cluster: prod-eu                  # from quorate.yaml, which also names the roster
# namespace: team/a               # run in this sealable namespace; give its full path (OpenBao)
administrator:
  name: Erin Example
witnesses: []

# true: seal without verifying that the cluster can be unsealed again, after a typed confirmation that is recorded.
# Use it only during an attack. If the shares are lost, the cluster stays sealed permanently.
without-quorum: false

# Manual steps. Each runs before one of these steps: lock, quorum, seal.
people:
  - before: seal
    say: Whoever depends on this cluster has been told, or must not be told. The decision is written down.
    record: [who decided, reason]
