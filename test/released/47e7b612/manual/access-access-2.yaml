# build.yaml
name: build # of this file: what it makes is named after it
network: [203.0.113.0/24] # where your CI connects from, as the server sees it
roles:
  - name: ci
    method: approle # by API key
    allow:
      kv/data/build/*: [read]
    ttl: 15m # how long a login lasts
    secret-id-ttl: 30d # how long a key lasts, at most
    logins-per-minute: 60 # of one address
  - name: billing
    method: cert # by client certificate
    certificate: clients-ca.pem # the authority that issues them
    dns-names: [billing.example]
    network: [10.20.0.0/16] # in place of that of the file
    allow:
      kv/data/billing/*: [create, read, update]
