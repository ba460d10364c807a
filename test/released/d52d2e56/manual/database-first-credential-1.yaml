connection:
  name: app
  engine: postgresql
  host: db.example
  port: 5432
  database: app
  tls: verify-full # use disable for a local database without TLS
  admin: quorate_admin # a new account that Vault uses to create temporary users
  admin-password-file: admin.password
roles:
  - { name: app-read, template: read-only } # users join the group app_read (the database name plus _read)
