# Proves that custodians can open the cluster, and changes nothing on it. `quorate drill` does the same without a
# script. Do it once a year, before every rotation, and whenever a custodian, a bag or a card was replaced.
ceremony: drill
title: Share drill of prod-eu
cluster: prod-eu # from quorate.yaml, which also names the roster
# namespace: team/a               # in this namespace with a seal of its own, named from the root (OpenBao)
administrator:
  name: Erin Example
witnesses: []

# A threshold of custodians is proved at a time; run it again with the others to cover everybody.
people:
  - before: drill
    say: Read the number of each tamper-evident bag aloud, then open it.
    record: [bag numbers, condition]
