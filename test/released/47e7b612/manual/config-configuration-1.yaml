clusters:
  prod-eu: # the name that scripts and --cluster use
    peers: # every server of the cluster, each by its own address: never a load balancer's
      - name: vault-1 # as people call it
        address: https://vault-1.example:8200
      - name: vault-2
        address: https://vault-2.example:8200
        server-name: vault.example # the name in its certificate, where that is not the host's
      - name: vault-3 # also: unix:///run/bao.sock
        address: https://vault-3.example:8200
        pin: sha256:2b9d1f0e8c7a65544332211000ffeeddccbbaa99887766554433221100aabbcc # of its certificate
    ca: ca.pem
    roster: roster.yaml # who holds which share; the initialisation writes it
    auth: # how quorate logs in
      method: approle
      role-id: 6d2b1a44-8d0f-4e3a-9b1e-2f5f0c1d7e90
      secret-id-file: ceremony-login.secret-id

policy: # rules that every ceremony of this organisation has to keep
  smallest-threshold: 2
  longest-wait-minutes: 240

records: records # where the folders of ceremonies go, and what setups changed
