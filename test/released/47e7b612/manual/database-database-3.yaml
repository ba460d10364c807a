# documents.yaml
connection:
  name: documents
  engine: mongodb
  host: mongo.example
  replica-set: rs0 # programs then find the primary by themselves
  database: app
  ca: ca.pem # unless your machines and the Vault servers trust it already
  admin: quorate_admin
  admin-password-file: mongo.password
roles:
  - name: documents-read
    template: read-only # MongoDB's role read; read-write: readWrite; migration: dbAdmin as well
