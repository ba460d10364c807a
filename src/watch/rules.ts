import type { WatchConfig } from '../config/watch.ts';
import { Spikes } from './baseline/spikes.ts';
import type { Rule } from './rule.ts';
import { configuration } from './rules/configuration.ts';
import { foreignShare } from './rules/foreign-share.ts';
import { guessing } from './rules/guessing.ts';
import { keyMaterial } from './rules/key-material.ts';
import { newNetwork } from './rules/network.ts';
import { outsideNetwork } from './rules/outside-network.ts';
import { ownRule } from './rules/own.ts';
import { privileged } from './rules/privileged.ts';
import { quorum } from './rules/quorum.ts';
import { rootToken } from './rules/root-token.ts';
import { severalShares } from './rules/several-shares.ts';
import { SharePaths } from './rules/share-paths.ts';

/** What the rules are told of the cluster, as far as it is known. */
export interface Known {
  /** What writes a path of the configuration, such as `quorate shares setup`. */
  readonly writerOf?: (path: string) => string | undefined;
  /** The names of the wallets. */
  readonly wallets?: readonly string[];
  /** The roles that the nodes of a wallet log in as. */
  readonly nodeRoles?: (wallet: string) => readonly string[] | undefined;
}

/** By their names. */
type Rules = Readonly<Record<string, Rule>>;

/**
 * Creates all rules, each with its own memory.
 * @param settings of `quorate.yaml`.
 * @param warn called if the log shows that a rule in `quorate.yaml` misses its target.
 */
export function makeRules(
  { writerOf, wallets, nodeRoles }: Known = {},
  settings: Partial<Pick<WatchConfig, 'rules' | 'false-alarms-a-month'>> = {},
  warn?: (problem: string) => void,
): Rules & { readonly spike: Spikes } {
  const shares = new SharePaths(wallets);
  return {
    // The space keeps a user's rule from replacing a built-in one of the same name, or being replaced by it.
    ...Object.fromEntries((settings.rules ?? []).map((one) => [`own ${one.name}`, ownRule(one, warn)])),
    'root-token': rootToken,
    'quorum-operation': quorum(),
    'privileged-path': privileged(),
    'key-material': keyMaterial(),
    'configuration': configuration(writerOf),
    'foreign-share': foreignShare(shares, nodeRoles),
    'several-shares': severalShares(shares),
    'share paths': shares,
    'outside-network': outsideNetwork(),
    'new-network': newNetwork(),
    'guessing': guessing(),
    'spike': new Spikes(settings['false-alarms-a-month']),
  };
}
