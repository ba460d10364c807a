# watch.yaml
name: watch
network: [10.0.7.5/32] # where quorate watch runs, as the server sees it
roles:
  - name: watch
    method: approle
    allow:
      auth/approle/role: [list]
      auth/approle/role/+/secret-id/: [list]
      auth/approle/role/+/secret-id-accessor/lookup: [update]
      # Where keys are client certificates that the engine at keys signs:
      auth/cert/certs: [list]
      auth/cert/certs/+: [read]
      auth/cert/crls: [list]
      keys/roles/+: [read]
      keys/certs: [list]
      keys/cert/+: [read]
