import { getAuthRoleName } from '../../vault/audit/entry.ts';
import {
  type AlertRuleTemplate,
  buildAlertDeduplicationKey,
  describeAuditedRequest,
  createFindingFromEntry,
  getNamespacedPath,
  type WatchRule,
} from '../rule.ts';
import { hasMpcNodePolicy, type WalletSharePathDetector } from './wallet-share-paths.ts';

const ADVICE: AlertRuleTemplate = {
  rule: 'foreign-share',
  severity: 'critical',
  why: 'Only an MPC node itself should access its key share. An attacker with a threshold of shares can sign for the wallet.',
  next: "Block this identity. If the server allowed the request, refresh the wallet's shares: quorate shares refresh.",
  quiet: 3600,
};

/**
 * Detects a request for a key share by any client other than its MPC node.
 * @param roles returns the auth roles of a wallet's MPC nodes. If they are unknown, having a node's policy is enough.
 */
export function createNonOwnerShareAccessRule(
  shares: WalletSharePathDetector,
  roles: (wallet: string) => readonly string[] | undefined = () => undefined,
): WatchRule {
  return {
    see(entry, at, report) {
      const wallet = shares.find(entry)?.wallet;
      if (wallet === undefined) return;
      const role = getAuthRoleName(entry);
      if (hasMpcNodePolicy(entry, wallet) && (role === undefined || (roles(wallet)?.includes(role) ?? true))) return;
      const what = `a key share of the wallet ${wallet}: ${describeAuditedRequest(entry)}`;
      const subject = buildAlertDeduplicationKey(entry, `${entry.request.operation} ${getNamespacedPath(entry)}`);
      report(createFindingFromEntry(ADVICE, entry, at, { subject, what, labels: { wallet } }));
    },
  };
}
