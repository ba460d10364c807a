import { expect, it } from 'vitest';
import { parsePolicyRules, permitsRestore } from '../../../../src/ceremony/kinds/restore/restore-permission.ts';

it.each([
  ['path "sys/storage/raft/snapshot-force" { capabilities = ["update"] }', true],
  ['path "/sys/*" { capabilities = ["read", "update"] }', true],
  ['path "sys/+/raft/snap*" { policy = "write" }', true],
  ['{"path": {"*": {"capabilities": ["update"]}}}', true],
  ['path "sys/storage/raft/snapshot" { capabilities = ["read"] }', false],
  ['path "sys/+" { capabilities = ["update"] }', false],
  ['# path "sys/storage/raft/snapshot" { capabilities = ["update"] }', false],
])('tells whether a policy permits a restore: %s', (policy, expected) => {
  expect(permitsRestore(parsePolicyRules(policy, 'a'))).toBe(expected);
});
