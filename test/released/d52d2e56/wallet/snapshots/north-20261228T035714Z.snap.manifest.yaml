# Describes the snapshot beside it. Nothing here is secret. Keep both together.
manifest: 1
cluster: north
cluster-id: 9099c9f3-d066-0b67-c96c-26a315a3d98f
server: openbao
version: 2.7.2
taken: "2026-12-28T03:57:14.000Z"
raft-index: 103
size: 46617
digest: sha256:e04ad636fdd40de9f7150192acb937d43aa2183fc7a49a2afac95c4a87f56c99
seal: shamir
shares: 1
threshold: 1
key-id: sha256:e91127c353e0f338c8f4117dd394ff1d1d3f377ff9d003ea8d632e819eb904ee
addresses:
  - https://127.0.0.1:29802
