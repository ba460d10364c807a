import { roleOf } from '../../vault/audit/entry.ts';
import { type Advice, alike, describeRequest, findingOf, fullPath, type Rule } from '../rule.ts';
import { hasNodePolicy, type SharePaths } from './share-paths.ts';

const ADVICE: Advice = {
  rule: 'foreign-share',
  severity: 'critical',
  why: 'Only an MPC node itself should access its key share. An attacker with a threshold of shares can sign for the wallet.',
  next: "Block this identity. If the share was returned, refresh the wallet's shares: quorate shares refresh.",
  quiet: 3600,
};

/**
 * A key share is asked for by anybody but its node.
 * @param roles the roles that a wallet's nodes log in as; without them, the policy of a node is enough.
 */
export function foreignShare(
  shares: SharePaths,
  roles: (wallet: string) => readonly string[] | undefined = () => undefined,
): Rule {
  return {
    see(entry, at, report) {
      const wallet = shares.find(entry)?.wallet;
      if (wallet === undefined) return;
      const role = roleOf(entry);
      if (hasNodePolicy(entry, wallet) && (role === undefined || (roles(wallet)?.includes(role) ?? true))) return;
      const what = `a key share of the wallet ${wallet}: ${describeRequest(entry)}`;
      const subject = alike(entry, `${entry.request.operation} ${fullPath(entry)}`);
      report(findingOf(ADVICE, entry, at, { subject, what, labels: { wallet } }));
    },
  };
}
