# Recovers all wallets and keyrings of a lost machine, and revokes that machine's logins. Run it on the replacement
# machine. `quorate node recover` does the same without a script.
ceremony: recover-node
title: Recovery of the node north
cluster: prod-eu # the node's cluster in quorate.yaml
node: north
# wallets: [treasury, customers]  # default: every wallet and keyring that has this node
# backups: [/mnt/usb]             # in addition to the node's copies in quorate.yaml
# samples:                        # sealed records that a keyring's backup must open
#   customers: samples.jsonl
# home: /var/lib/quorate          # the node's folder
# hsm: { module: /usr/lib/hsm.so, token: node } # create the node's keys in this HSM token
# confirm: false                  # change quorate.yaml and destroy SecretIDs without asking
administrator:
  name: Erin Example
witnesses: []
