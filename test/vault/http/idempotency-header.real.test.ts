import { readFile } from 'node:fs/promises';
import { expect, it } from 'vitest';
import { BUILD, sharedBench } from '../../support/access.ts';
import { startCuttingProxy } from '../../support/cutting-proxy.ts';
import { at } from '../../support/http.ts';

const shared = sharedBench();

it('every write has a key of its own, which stays when the write is sent again, and which the audit log shows', async () => {
  const { access, accessAs, live, write } = await shared();
  await write('build.yaml', { ...BUILD, 'audit-idempotency-key': true });
  const made = await access('setup', 'build.yaml', '--yes');
  expect(made.status, made.stderr).toBe(0);
  const sent: { readonly request: string; readonly key: unknown }[] = [];
  const wire = await startCuttingProxy(live.cluster, 0, (request, headers) => {
    sent.push({ request, key: headers?.['idempotency-key'] });
    return undefined;
  });
  const issued = await access('key', 'issue', 'ci', '--holder', 'erin', '--output', 'erin.key', '--format', 'json');
  const path = 'auth/approle/role/ci/secret-id-accessor/destroy';
  void wire.cut({ method: 'POST', path, fault: { kind: 'before-reply' } });
  const accessor = String(at(JSON.parse(issued.stdout), 'accessor'));
  const revoked = await accessAs({ BAO_ADDR: wire.address }, 'key', 'revoke', 'ci', accessor);
  expect(revoked.status, revoked.stderr).toBe(0);
  const reads = sent.filter(({ request }) => request.startsWith('GET '));
  const writes = sent.filter(({ request }) => request.startsWith('POST '));
  expect(new Set(reads.map(({ key }) => key))).toEqual(new Set([undefined]));
  const [first, again, ...more] = writes.filter(({ request }) => request === `POST ${path}`);
  const others = writes.filter(({ request }) => request !== `POST ${path}`);
  expect(more).toEqual([]);
  expect(first?.key).toMatch(/^[0-9a-f-]{36}$/);
  expect(again?.key).toBe(first?.key);
  expect(others.length).toBeGreaterThan(0);
  expect(others.map(({ key }) => key)).not.toContain(first?.key);
  const log = (await readFile(live.cluster.peers[0]?.auditFile ?? '', 'utf8')).trim().split('\n');
  const logged = log
    .map((line) => JSON.parse(line) as unknown)
    .filter((entry) => at(entry, 'type') === 'request' && at(entry, 'request', 'path') === path)
    .map((entry) => at(entry, 'request', 'headers', 'idempotency-key'));
  expect(logged).toEqual([[first?.key], [first?.key]]);
});
