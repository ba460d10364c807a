# app.yaml
connection:
  name: app
  engine: postgresql # or mariadb, mysql
  host: db.example
  database: app
  tls: verify-full
  admin: quorate_admin # an account of its own, never the only superuser
  admin-password-file: admin.password # mode 0600; read when the connection is created
network: [10.20.0.0/16] # from where logins and their tokens may be used
roles:
  - name: app-read
    template: read-only # a member of the group app_read
    ttl: 15m
    max-ttl: 1h
  - name: app-migrate
    template: migration # acts as the group app_owner, which owns what it creates
login:
  - name: ci
    method: jwt # the signed token that CI gives each job; or approle, cert
    issuer: https://token.actions.githubusercontent.com # or https://gitlab.com, or your own
    audience: https://vault.example # what the job requests its token for
    claims: { repository: octo/app, ref: [refs/heads/main] } # whose jobs; GitLab: project_path, ref
    roles: [app-read, app-migrate]
    ttl: 1h
