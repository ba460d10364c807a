import { expect, it } from 'vitest';
import type { CeremonyContext } from '../../../src/ceremony/engine/ceremony-kind.ts';
import { findPendingOperations } from '../../../src/ceremony/rotation/find-pending-rekey-or-generate-root.ts';
import type { VaultResponse } from '../../../src/vault/cluster/peer.ts';

const reply = (body: object): VaultResponse =>
  ({ status: 200, body, errors: [], headers: {} }) as unknown as VaultResponse;
const IDLE = { started: false, nonce: '' };
const HELD = { started: true, nonce: 'a nonce', progress: 1 };

/** A cluster whose leader leads since then, and a standby that passes its first answers on to it. */
function cluster(since: string): Pick<CeremonyContext, 'cluster' | 'login' | 'signal'> {
  let looks = 0;
  const peers = [true, false].map((isSelf) => ({
    name: isSelf ? 'leader' : 'standby',
    namespace: '',
    leader: () => Promise.resolve({ haEnabled: true, isSelf, ...(isSelf ? { activeTime: since } : {}) }),
    sealStatus: () => Promise.resolve({ flavour: 'openbao', sealed: false, initialised: true }),
    endpoint: (purpose: string) => Promise.resolve(`sys/${purpose}`),
  }));
  const login = (peer: (typeof peers)[number]) => {
    const session = {
      peer,
      inNamespace: () => session,
      close: () => undefined,
      request: (_method: string, path: string) => {
        if (path === 'sys/health') return Promise.resolve(reply({ replication_performance_mode: 'primary' }));
        if (peer.name !== 'standby' || !path.startsWith('sys/rotate-root-key')) return Promise.resolve(reply(IDLE));
        looks += 1;
        return Promise.resolve(reply(looks === 1 ? IDLE : HELD));
      },
    };
    return Promise.resolve(session);
  };
  return {
    cluster: { name: 'prod', peers },
    login,
    signal: new AbortController().signal,
  } as unknown as CeremonyContext;
}

it('asks a standby once more that led a moment ago', async () => {
  const { underWay, unknown } = await findPendingOperations(cluster(new Date().toISOString()));
  expect(unknown).toEqual([]);
  expect(underWay.map(({ peer, nonce }) => [peer.name, nonce])).toEqual([['standby', 'a nonce']]);
});

it('believes what peers say at once where the leader has been leading for long', async () => {
  expect(await findPendingOperations(cluster('2026-01-01T00:00:00Z'))).toEqual({ underWay: [], unknown: [] });
});
