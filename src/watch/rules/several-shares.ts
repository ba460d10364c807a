import * as v from 'valibot';
import { identityOf } from '../../vault/audit/entry.ts';
import { Bounded } from '../bounded.ts';
import { type Advice, findingOf, fullPath, type Rule } from '../rule.ts';
import type { SharePaths } from './share-paths.ts';

const ADVICE: Advice = {
  rule: 'several-shares',
  severity: 'critical',
  why: 'One identity requested the key shares of several MPC nodes. With a threshold of shares, it could sign for the wallet.',
  next: 'Block this identity, and run quorate separation prove. Then refresh the shares: quorate shares refresh.',
  quiet: 3600,
};

const MOST = 5000;
const MOST_PLACES = 16;

/** One login asks for the key shares of several nodes, whatever its policies say. */
export function severalShares(shares: SharePaths): Rule {
  const known = new Bounded(MOST, v.array(v.string()));
  return {
    see(entry, at, report) {
      const share = shares.find(entry);
      const who = identityOf(entry);
      if (share === undefined || who === undefined) return;
      const { wallet, store } = share;
      const places = known.get(`${who} ${wallet}`, () => []);
      const path = fullPath(entry);
      // Saved state may have whole paths in place of stores.
      const isKnown = places.some((one) => one === store || one.startsWith(`${store}data/${wallet}/`));
      if (!isKnown && places.length < MOST_PLACES) places.push(store);
      if (places.length < 2) return;
      const what = `key shares of ${places.length} nodes of the wallet ${wallet}, the last at ${path}`;
      report(findingOf(ADVICE, entry, at, { subject: `${who} ${wallet}`, what, labels: { wallet } }));
    },
    ...known.memory,
  };
}
