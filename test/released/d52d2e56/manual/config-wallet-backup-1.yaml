clusters:
  eu: { peers: [{ name: eu-1, address: https://vault.eu.example:8200 }] }
  us: { peers: [{ name: us-1, address: https://vault.us.example:8200 }] }
wallets:
  treasury:
    threshold: 2
    nodes:
      north:
        cluster: eu
        region: frankfurt # location of the node and its cluster; default: the cluster's name
        signing-key: 'ed25519:oJql9HpnWYAv+VX43C0qFKXJnSO+l/hkEn/5ODRVpPA='
        backup:
          threshold: 2
          copies: # existing folders on the node, mounted from other storage
            - /mnt/backup
            - { folder: /mnt/offsite, region: zurich }
          custodians:
            - name: Ann Example
              # gpg --armor --export FINGERPRINT > keys/ann.asc
              pgp: { file: keys/ann.asc, fingerprint: 6C1F0E5B8A7D4C3B2A19F8E7D6C5B4A392817060 }
              # for signed drills and remote restores: ssh-keygen -lf ~/.ssh/id_ed25519.pub
              ssh: { fingerprint: 'SHA256:uO4nCzC0Cq6Y0vC1Jm3dG6yqkS8m0r7mP0XhV5l2c9A' }
            - name: Bo Example
              pgp: { file: keys/bo.asc, fingerprint: 1A2B3C4D5E6F708192A3B4C5D6E7F8091A2B3C4D }
            - name: Chris Example
              pgp: { file: keys/chris.asc, fingerprint: F0E1D2C3B4A5968778695A4B3C2D1E0FF0E1D2C3 }
      south: # also needs a backup, with different custodians
        cluster: us
        signing-key: 'ed25519:CqeFLBVbnXiQJwcOVY6GQjF+vYlEFO0PN4yTv1cZ6AE='
