import { appendFileSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { RecordedCeremonies } from '../../../src/record/audit/load-ceremony-records.ts';
import type { RecordLine } from '../../../src/record/events.ts';
import type { AuditEntry } from '../../../src/vault/audit/entry.ts';
import { call, hmac, loggedToken, recordOf, rootToken } from './samples.ts';

const records = mkdtempSync(join(tmpdir(), 'quorate-records-'));
afterAll(() => {
  rmSync(records, { recursive: true });
});

function add(id: string, lines: readonly RecordLine[]): void {
  mkdirSync(join(records, id), { recursive: true });
  appendFileSync(join(records, id, 'record.jsonl'), lines.map((line) => `${JSON.stringify(line)}\n`).join(''));
}

const last = (entries: readonly AuditEntry[]): AuditEntry => entries.at(-1)!;

it('tells which ceremony a logged call belongs to, while records grow and are added', async () => {
  const ceremonies = new RecordedCeremonies(records);
  await ceremonies.refresh();
  const [first, second] = [last(loggedToken(1, 'n1')), last(loggedToken(501, 'n2'))];
  expect(ceremonies.ceremonyOf(first)).toBeUndefined();

  const begun = recordOf('one', 0, ...rootToken('n1'));
  add('one', begun.slice(0, 2));
  await ceremonies.refresh();
  // Its start is known, and not yet what the log has in place of its nonce.
  expect(ceremonies.ceremonyOf(first)).toBeUndefined();
  add('one', begun.slice(2));
  add('two', recordOf('two', 500, ...rootToken('n2')));
  await ceremonies.refresh();
  expect([first, second, last(loggedToken(1, 'by hand'))].map((entry) => ceremonies.ceremonyOf(entry))).toEqual([
    'one',
    'two',
    undefined,
  ]);
});

it('knows what is done with its root token by the accessor, and the end of an operation by its time', async () => {
  const revoked = { event: 'token.revoked', accessor: 'a1', proof: 'gone' } as const;
  const hashes = { event: 'audit.hashes', accessor: 'a1', hashes: { main: hmac('a1') } } as const;
  add('three', recordOf('three', 1000, ...rootToken('n3'), revoked, hashes));
  const ceremonies = new RecordedCeremonies(records);
  await ceremonies.refresh();
  const policy = last(call(1003, 'sys/policies/acl/app'));
  expect(ceremonies.ceremonyOf(policy)).toBeUndefined();
  expect(ceremonies.ceremonyOf({ ...policy, auth: { accessor: hmac('a1') } })).toBe('three');
  const cancel = (seconds: number): AuditEntry => {
    const entry = last(call(seconds, 'sys/generate-root-token/attempt'));
    return { ...entry, request: { ...entry.request, operation: 'delete' } };
  };
  expect(ceremonies.ceremonyOf(cancel(1004))).toBe('three');
  expect(ceremonies.ceremonyOf(cancel(3000))).toBeUndefined();
});

it('knows the operations that no audit log has: by their nonce, or an unseal by its server and time', async () => {
  const at = { peer: 'vault-1', expected: {}, x: '01' } as const;
  const rekey = { started: true, nonce: 'n5' };
  const lines = recordOf(
    'four',
    2000,
    { event: 'share.accepted', ...at, request: 'PUT sys/unseal', actual: {}, nonce: 'n4' },
    { event: 'request', peer: 'vault-1', request: 'PUT sys/rekey/init', expected: {}, actual: rekey },
  );
  add('four', lines);
  const ceremonies = new RecordedCeremonies(records);
  await ceremonies.refresh();
  expect(['n4', 'n5', 'n6'].map((nonce) => ceremonies.hasNonce(nonce))).toEqual([true, true, false]);
  const given = Date.parse(lines.find(({ event }) => event === 'share.accepted')!.time);
  expect([ceremonies.lastUnseal('vault-1'), ceremonies.lastUnseal('vault-2')]).toEqual([given, 0]);
});
