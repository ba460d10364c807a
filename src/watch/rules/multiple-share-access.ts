import * as v from 'valibot';
import { getClientIdentity } from '../../vault/audit/entry.ts';
import { LruMap } from '../lru-map.ts';
import { type AlertRuleTemplate, createFindingFromEntry, getNamespacedPath, type WatchRule } from '../rule.ts';
import type { WalletSharePathDetector } from './wallet-share-paths.ts';

const ADVICE: AlertRuleTemplate = {
  rule: 'several-shares',
  severity: 'critical',
  why: 'One identity requested the key shares of several MPC nodes. With a threshold of shares, it could sign for the wallet.',
  next: 'Block this identity, and run quorate separation prove. Then refresh the shares: quorate shares refresh.',
  quiet: 3600,
};

const MAX_IDENTITIES = 5000;
const MAX_STORES_PER_IDENTITY = 16;

/** Detects one identity that requests the key shares of several MPC nodes, regardless of its policies. */
export function createMultipleShareAccessRule(shares: WalletSharePathDetector): WatchRule {
  const storesByIdentity = new LruMap(MAX_IDENTITIES, v.array(v.string()));
  return {
    see(entry, at, report) {
      const share = shares.find(entry);
      const identity = getClientIdentity(entry);
      if (share === undefined || identity === undefined) return;
      const { wallet, store } = share;
      const stores = storesByIdentity.get(`${identity} ${wallet}`, () => []);
      const path = getNamespacedPath(entry);
      // Saved state may contain full paths instead of KV store mounts.
      const isKnown = stores.some((one) => one === store || one.startsWith(`${store}data/${wallet}/`));
      if (!isKnown && stores.length < MAX_STORES_PER_IDENTITY) stores.push(store);
      if (stores.length < 2) return;
      const what = `key shares of ${stores.length} nodes of the wallet ${wallet}, the last at ${path}`;
      report(createFindingFromEntry(ADVICE, entry, at, { subject: `${identity} ${wallet}`, what, labels: { wallet } }));
    },
    ...storesByIdentity.memory,
  };
}
