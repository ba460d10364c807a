name: quorate
description: >-
  Database credentials, KV secrets, certificates and SSH keys from OpenBao or HashiCorp Vault, for one script or for the
  later steps. Revoked when the script or the job ends.
author: quorate
branding:
  icon: lock
  color: gray-dark

inputs:
  run:
    description: >-
      A bash script that gets the secrets in its environment. They are revoked when it exits. Without it, they are
      exported to the later steps and revoked when the job ends.

  address:
    description: The server's address. Without it, quorate.yaml in the workspace names the cluster.
  ca:
    description: A PEM file with the server's CA certificate, if that CA is not public.
  audience:
    description: The audience of the job's OIDC ID token, as the auth role expects it.
  login-role:
    description: The role of the JWT auth method that the job logs in with.
  login-mount:
    description: "That auth method's mount path (default: jwt)."
  login:
    description: Any other way to log in, in one line, as `quorate exec --login` takes it.

  db:
    description: 'Database roles, one a line: ROLE, MOUNT/ROLE or ROLE,prefix=REPORTS_.'
  kv:
    description: 'KV secrets in variables, one a line: PATH#FIELD=NAME, or PATH for all fields.'
  kv-file:
    description: 'KV secrets in private files, one a line: PATH#FIELD=NAME.'
  env-file:
    description: '.env files, one a line. Their values may refer to secrets: kv://secret/app/password.'
  cert:
    description: 'TLS certificates, one a line: ROLE,common-name=app.internal.'
  ssh:
    description: 'SSH certificates in a dedicated ssh-agent, one a line: ROLE,principal=deploy.'
  transit:
    description: 'Transit keys to get a token for, one a line: KEY or KEY,token=NAME.'
  kubernetes:
    description: 'Kubernetes service accounts, one a line: ROLE,namespace=apps.'
  read:
    description: 'Secrets of any other engine that are read, one a line: PATH#FIELD=NAME.'
  write:
    description: 'Secrets of any other engine that a write issues, one a line: PATH?ttl=15m#FIELD=NAME.'

  token-ttl:
    description: 'How long credentials stay valid if the runner is lost (default: 3m).'
  revoke-timeout:
    description: 'How long to keep trying to revoke (default: 1m).'
  on-expiry:
    description: 'With run, when a credential cannot be renewed: term (default), ignore or restart.'
  idempotency-key:
    description: A job that is run again with the same key gets the same credentials, unless they were revoked.

  role:
    description: One role of the database engine. Alone and without run, its credential is not renewed.
  mount:
    description: "With role: the database engine's mount path (default: database)."
  target:
    description: "The database's address for this job, without credentials (default: the address that the server uses)."
  database-ca:
    description: A PEM file with the database's CA certificate, if that CA is not public.
  preset:
    description: "Sets of variable names, one a line: pg, mysql, url, spring, plain... (default: those of the database's clients)."
  env:
    description: 'Custom database variables, one a line: NAME=username, NAME=password and so on.'
  file:
    description: 'Pass the database credential in a private file: pgpass, pg-service, my.cnf or json.'
  prove:
    description: 'true: after the revocation, check that the database refuses the user and has no session of it.'
    default: 'false'
  format:
    description: 'With role alone, without run: github exports variables; other formats are written to output.'
    default: github
  output:
    description: 'A new file for formats other than github, such as pgpass or my.cnf.'
  revoke:
    description: 'A lease to revoke before the job ends: the output `lease` of an earlier step.'

outputs:
  lease:
    description: "With role alone, without run: the lease's id."
  receipt:
    description: 'Otherwise: the path of a JSON report, which is written when the credentials are revoked.'

runs:
  using: node24
  # The runner passes these files to Node, which strips the types.
  main: action/main.ts
  post: action/post.ts
  post-if: always()
