import type { AuditWatchConfig } from '../config/audit-watch.ts';
import { SpikeRule } from './baseline/spikes.ts';
import type { WatchRule } from './rule.ts';
import { createConfigurationChangeRule } from './rules/configuration-change.ts';
import { createNonOwnerShareAccessRule } from './rules/share-access-by-non-owner.ts';
import { createBruteForceRule } from './rules/brute-force.ts';
import { createKeyMaterialRule } from './rules/key-material.ts';
import { createNewNetworkRule } from './rules/login-from-new-network.ts';
import { createBoundCidrViolationRule } from './rules/bound-cidr-violation.ts';
import { createCustomRule } from './rules/custom.ts';
import { createPrivilegedPathRule } from './rules/privileged-path.ts';
import { createUnrecordedKeyOperationRule } from './rules/unrecorded-key-operation.ts';
import { rootTokenRule } from './rules/root-token.ts';
import { createMultipleShareAccessRule } from './rules/multiple-share-access.ts';
import { WalletSharePathDetector } from './rules/wallet-share-paths.ts';

/** The known facts about the cluster that the rules use. */
export interface WatchRuleContext {
  /** Returns the command that writes a configuration path, such as `quorate shares setup`. */
  readonly writerOf?: (path: string) => string | undefined;
  /** The names of the wallets. */
  readonly wallets?: readonly string[];
  /** Returns the auth roles of a wallet's MPC nodes. */
  readonly nodeRoles?: (wallet: string) => readonly string[] | undefined;
}

/** Rules by name. */
type Rules = Readonly<Record<string, WatchRule>>;

/**
 * Creates all rules, each with separate state.
 * @param settings the watch settings from `quorate.yaml`.
 * @param warn called if the log shows that a rule in `quorate.yaml` misses its target.
 */
export function createWatchRules(
  { writerOf, wallets, nodeRoles }: WatchRuleContext = {},
  settings: Partial<Pick<AuditWatchConfig, 'rules' | 'false-alarms-a-month'>> = {},
  warn?: (problem: string) => void,
): Rules & { readonly spike: SpikeRule } {
  const shares = new WalletSharePathDetector(wallets);
  return {
    // The space keeps a user's rule from replacing a built-in one of the same name, or being replaced by it.
    ...Object.fromEntries((settings.rules ?? []).map((one) => [`own ${one.name}`, createCustomRule(one, warn)])),
    'root-token': rootTokenRule,
    'quorum-operation': createUnrecordedKeyOperationRule(),
    'privileged-path': createPrivilegedPathRule(),
    'key-material': createKeyMaterialRule(),
    'configuration': createConfigurationChangeRule(writerOf),
    'foreign-share': createNonOwnerShareAccessRule(shares, nodeRoles),
    'several-shares': createMultipleShareAccessRule(shares),
    'share paths': shares,
    'outside-network': createBoundCidrViolationRule(),
    'new-network': createNewNetworkRule(),
    'guessing': createBruteForceRule(),
    'spike': new SpikeRule(settings['false-alarms-a-month']),
  };
}
