# cache.yaml
connection:
  name: cache
  engine: redis # or valkey; with HashiCorp Vault, redis is for both
  host: cache.example
  ca: ca.pem # with TLS always: the authority of the database's certificate
  admin: quorate_admin
  admin-password-file: cache.password
roles:
  - name: cache-read
    template: read-only
    keys: ['app:*'] # ['*'] for all
  - name: cache-work
    template: read-write
    keys: ['app:*', 'queue:*']
    channels: ['news'] # to publish, and to subscribe to; none without it
