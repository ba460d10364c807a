# Unseals every sealed peer of a cluster. `quorate unseal` does the same without a script; with one, the record
# binds what was approved.
ceremony: unseal
title: Unseal of prod-eu
cluster: prod-eu                  # from quorate.yaml, which also names the roster
# namespaces: [team, team/a]      # after the cluster, parents first; when left out, those that quorate.yaml names
# namespace: team/a               # in place of the cluster: only this namespace with a seal of its own
administrator:
  name: Erin Example
witnesses: []

# peers: [vault-1, vault-2]       # only these; all of the cluster's when left out

# Lets a share through that is in no roster, or of an older generation, after a typed confirmation that the record
# keeps. For the night on which somebody has rotated the shares with another tool.
unlisted-share: false

people:
  - before: collect
    say: Read the number of each tamper-evident bag aloud, then open it.
    record: [bag numbers, condition]
