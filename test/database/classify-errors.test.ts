import { expect, it } from 'vitest';
import { isPermanentDatabaseError } from '../../src/database/classify-errors.ts';

it.each([
  ['ERROR: role "u" cannot be dropped because some objects depend on it (SQLSTATE 2BP01)', true],
  ['ERROR: permission denied to drop role (SQLSTATE 42501)', true],
  ['FATAL: password authentication failed for user "admin" (SQLSTATE 28P01)', true],
  ["Error 1396 (HY000): Operation DROP USER failed for 'u'@'%'", true],
  ['Error 1227: Access denied; you need (at least one of) the CREATE USER privilege(s)', true],
  ['(Unauthorized) not authorized on admin to execute command { dropUser: "u" }', true],
  ['(NotWritablePrimary) not primary', false],
  ['FATAL: the database system is starting up (SQLSTATE 57P03)', false],
  ['ERROR: deadlock detected (SQLSTATE 40P01)', false],
  ['ERROR: cannot execute DROP ROLE in a read-only transaction (SQLSTATE 25006)', false],
  ['Error 1205 (HY000): Lock wait timeout exceeded', false],
  ['Error 1094 (HY000): Unknown thread id: 0', false],
  ['dial tcp 127.0.0.1:5432: connect: connection refused', false],
])('%s: %s', (text, refused) => {
  expect(isPermanentDatabaseError(`failed to revoke entry: err: ${text}`)).toBe(refused);
});
