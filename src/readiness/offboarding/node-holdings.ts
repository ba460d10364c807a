import type { Departure } from '../../config/readiness.ts';
import { type Facts, getNodeReading, isUnreadable } from '../facts/facts.ts';
import { describeExposedKeyring, type Holding } from './holding.ts';

/** Lists the keys and credentials on a node's lost machine that still work, in the order of their replacement. */
export function listNodeHoldings(
  { config, wallets }: Facts,
  { name: node, keys, epochs, time }: Departure,
): readonly Holding[] {
  return wallets.flatMap((walletFacts) => {
    const { name: wallet, secretIds } = walletFacts;
    const state = getNodeReading(walletFacts, node);
    const settings = config.wallets[wallet]?.nodes[node];
    const epoch = epochs[wallet];
    if (settings === undefined || epoch === undefined) return [];
    const affects = { kind: 'wallet', name: wallet, loss: 'node' } as const;
    const target = `${wallet} --node ${node}`;
    const isKeyPinned = keys.includes(settings['signing-key']);
    // Until a new machine has its key pinned, one ceremony replaces the key and the logins of all wallets.
    const recover = isKeyPinned ? `quorate node recover --node ${node} # on the new machine` : undefined;
    const holdings: Holding[] = [];
    const listed = secretIds.get(node) ?? [];
    const old = isUnreadable(listed)
      ? [`unknown, because ${listed.problem}`]
      : listed
          .filter(({ created }) => Date.parse(created) <= Date.parse(time))
          .map(({ accessor }) => `accessor ${accessor}`);
    if (recover !== undefined)
      holdings.push({
        kind: 'signing-key',
        description: `the signing key of ${wallet}/${node}`,
        next: recover,
        affects,
      });
    if (old.length > 0)
      holdings.push({
        kind: 'secret-id',
        description: `SecretIDs of ${wallet}/${node}: ${old.join(', ')}`,
        next: recover ?? `quorate shares setup ${target} --secret-ids DIR --destroy-old-secret-ids`,
        affects,
      });
    const isExposed = isUnreadable(state) || state.oldestKeptEpoch <= epoch;
    if (isExposed && config.wallets[wallet]?.kind === 'keyring') {
      holdings.push(describeExposedKeyring(wallet, node, epoch, affects));
    } else if (isExposed) {
      const description = `the key share of ${wallet}/${node} in epoch ${epoch}, which works until the wallet is refreshed and that epoch is retired`;
      holdings.push({
        kind: 'key-share',
        description,
        next: recover ?? `quorate shares restore ${target} --backup DIR # then refresh the shares`,
        affects,
      });
    }
    return holdings;
  });
}
