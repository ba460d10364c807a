# Unseals every sealed peer of a cluster. `quorate unseal` does the same without a script; with one, the record
# includes the approved script.
ceremony: unseal
title: Unseal of prod-eu
cluster: prod-eu                  # from quorate.yaml, which also names the roster
# namespaces: [team, team/a]      # unsealed after the cluster, parents first; default: those in quorate.yaml
# namespace: team/a               # unseal only this sealable namespace, not the cluster
administrator:
  name: Erin Example
witnesses: []

# peers: [vault-1, vault-2]       # unseal only these peers; default: all

# true: accept a share that is not in the roster, or predates a rotation, after a typed confirmation that is
# recorded. Use it if the shares were rotated with another tool.
unlisted-share: false

people:
  - before: collect
    say: Read the number of each tamper-evident bag aloud, then open it.
    record: [bag numbers, condition]
