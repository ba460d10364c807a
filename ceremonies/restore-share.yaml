# Restores one MPC node's share from its backup. Run it on that node. `quorate shares restore` does the same without a
# script. If the node has a new signing key, an operator first pins it with `quorate shares replace-key`.
ceremony: restore-share
title: Restore of the share of north in treasury
cluster: prod-eu # the node's cluster in quorate.yaml
wallet: treasury
node: north
backup: /mnt/backup/treasury-north-epoch-2-5c1f09aa # its manifest lists the custodians
# home: /var/lib/quorate          # the node's folder
# trial: true                     # only decrypt and verify the backup; store no share
# samples: samples.jsonl          # for a keyring: sealed records that the backup must open
# go-back: true                   # the backup is from an earlier epoch, to which all nodes revert
administrator:
  name: Erin Example
witnesses: []
