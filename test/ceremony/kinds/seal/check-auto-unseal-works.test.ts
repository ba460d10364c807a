import { expect, it } from 'vitest';
import { assertAutoUnsealWorks } from '../../../../src/ceremony/kinds/seal/check-auto-unseal-works.ts';
import type { PeerStatus } from '../../../../src/ceremony-protocol/cluster/peer-status.ts';
import type { PeerSession } from '../../../../src/vault/cluster/peer.ts';
import { fakeRun } from '../../quorum/fakes.ts';

const failing = {
  inNamespace: () => ({ request: () => Promise.resolve({ status: 500, errors: ['cannot encrypt'] }) }),
  close: () => undefined,
} as unknown as PeerSession;

it.each([
  ['transit', /^Do not restart.*at the risk of losing its data/],
  ['quorate-kms', /^A seal with several HSMs.*can unseal with its threshold of HSMs.*To seal the cluster anyway/],
])('says what follows from a %s seal that does not encrypt', async (type, hint) => {
  const { run } = fakeRun([], { login: () => Promise.resolve(failing) });
  const active = { peer: { name: 'vault-1' }, state: 'active', seal: { type, storageType: 'raft' } } as PeerStatus;
  await expect(assertAutoUnsealWorks(run, [active])).rejects.toMatchObject({
    code: 'preflight-failed',
    message: expect.stringContaining('might not unseal again') as string,
    hint: expect.stringMatching(hint) as string,
  });
});
