import { expect, it } from 'vitest';
import { createOperatorSessionCache } from '../../../../src/wallet/cli/operator-vault-sessions.ts';
import type { WalletWithConfig } from '../../../../src/wallet/cli/load-wallet.ts';
import type { CommandContext } from '../../../../src/cli/command-context.ts';

/** A wallet whose nodes keep their shares on these clusters. */
const walletOn = (...clusters: readonly string[]): WalletWithConfig => ({
  wallet: { name: 'treasury', threshold: 2, nodes: new Map() },
  shareLocations: new Map(clusters.map((cluster, at) => [`node-${at}`, { choice: { cluster }, mount: 'mpc' }])),
  tlsRoots: new Map(),
  sharedBy: () => [],
});

it('an operator logs in once at each cluster, however many wallets and nodes there are', async () => {
  let logins = 0;
  const context = {
    cluster: () => Promise.resolve({ peers: [], auth: { method: 'token' } }),
    atLeader: () => {
      logins += 1;
      const peer = { sealStatus: () => Promise.resolve({ clusterId: 'c' }) };
      return Promise.resolve({ session: { peer } });
    },
    atEnd: () => undefined,
  } as unknown as CommandContext;
  const loginAt = createOperatorSessionCache(context);
  const wallets = Array.from({ length: 50 }, () => walletOn('eu', 'us', 'eu'));
  await Promise.all(wallets.flatMap((known) => [...known.shareLocations.keys()].map((node) => loginAt(known, node))));
  expect(logins).toBe(2);
});
