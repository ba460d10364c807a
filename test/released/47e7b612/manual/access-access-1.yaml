# billing.yaml
name: billing
network: [10.20.0.0/16]
roles:
  - name: billing
    method: cert
    authority: keys # the PKI engine that signs them, of this file or there already
    certificate-ttl: 30d # how long a key lasts, at most
    allow:
      kv/data/billing/*: [read]
certificates:
  - mount: keys
    authority: { name: Example keys, self-signed: 3650d }
