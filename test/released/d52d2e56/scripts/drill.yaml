# Verifies that the custodians' key shares are valid, and changes nothing. `quorate drill` does the same without a
# script. Run it once a year, before every rotation, and after replacing a custodian, a bag or a card.
ceremony: drill
title: Share drill of prod-eu
cluster: prod-eu # from quorate.yaml, which also names the roster
# namespace: team/a               # run in this sealable namespace; give its full path (OpenBao)
administrator:
  name: Erin Example
witnesses: []

# Each run verifies a threshold of custodians. Run it again with the other custodians to verify every share.
people:
  - before: drill
    say: Read the number of each tamper-evident bag aloud, then open it.
    record: [bag numbers, condition]
