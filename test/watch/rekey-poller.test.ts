import { expect, it } from 'vitest';
import type { PeerStatus } from '../../src/ceremony-protocol/cluster/peer-status.ts';
import type { VaultResponse } from '../../src/vault/cluster/peer.ts';
import { RekeyPoller } from '../../src/watch/rekey-poller.ts';
import { createWatchRules } from '../../src/watch/create-rules.ts';
import { AuditLogWatcher } from '../../src/watch/watcher.ts';

/** A leading HashiCorp Vault that answers so. */
const leading = (answer: () => VaultResponse): PeerStatus =>
  ({
    peer: { name: 'vault-1', session: () => ({ request: () => Promise.resolve(answer()), close: () => undefined }) },
    state: 'active',
    seal: { flavour: 'vault', version: '2.0.1', recoverySeal: false },
  }) as unknown as PeerStatus;

it('tells of each rotation once, and no longer asks a server that wants a login', async () => {
  const told: string[] = [];
  const unseen: string[] = [];
  const watcher = new AuditLogWatcher({ rules: createWatchRules(), tell: ({ finding }) => told.push(finding.what) });
  const rekeys = new RekeyPoller(new AbortController().signal, (name) => unseen.push(name));
  let reply: VaultResponse = { status: 200, body: { started: true, nonce: 'a' }, errors: [] };
  let asked = 0;
  rekeys.meet([leading(() => ((asked += 1), reply))]);
  for (let time = 0; time < 3; time += 1) await rekeys.beside(watcher, Date.now());
  expect([told, watcher.open[0]?.count]).toEqual([['rotation of the root key, or drill: update sys/rekey/init'], 1]);
  reply = { status: 403, body: null, errors: [] };
  for (let time = 0; time < 3; time += 1) await rekeys.beside(watcher, Date.now());
  expect([asked, unseen]).toEqual([4, ['vault-1']]);
});

it('takes a refusal by Vault 2 for an audited rekey, and asks again later, as a SIGHUP may open the endpoint', async () => {
  const unseen: string[] = [];
  const watcher = new AuditLogWatcher({ rules: createWatchRules(), tell: () => undefined });
  const rekeys = new RekeyPoller(new AbortController().signal, (name) => unseen.push(name));
  let reply: VaultResponse = { status: 403, body: null, errors: ['permission denied'] };
  rekeys.meet([leading(() => reply)]);
  await rekeys.beside(watcher, 0);
  reply = { status: 200, body: { started: true, nonce: 'a' }, errors: [] };
  await rekeys.beside(watcher, 1000);
  expect([unseen, watcher.open]).toEqual([[], []]);
  await rekeys.beside(watcher, 300_000);
  expect(watcher.open).toHaveLength(1);
});
