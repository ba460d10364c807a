name: job
network: [127.0.0.1/32]
roles:
  - { name: job, method: approle, allow: { kv/data/job: [read] } }
