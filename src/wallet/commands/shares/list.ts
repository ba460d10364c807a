import { omitUndefined } from '../../../core/omit-undefined.ts';
import { QuorateError } from '../../../core/errors.ts';
import { formatTable } from '../../../core/text-layout.ts';
import { computeWalletState } from '../../shares/share-version-state.ts';
import { collectSignedStatements, findKvStoreAnomalies } from '../../shares/sync-signed-statements.ts';
import { type WalletStatusWarning, computeWalletStatus } from '../../shares/status.ts';
import { defineCommand } from '../../../cli/command.ts';
import {
  getExitStatusForKvStoreErrors,
  connectToNodeKvStores,
  createOperatorSessionCache,
} from './operator-vault-sessions.ts';
import {
  loadConfiguredWallet,
  type SameClusterNodeGroups,
  formatSharedClusterWarnings,
  walletOptions,
} from '../../cli/load-wallet.ts';

/** Limits concurrent reads, to avoid overloading a server. */
const MAX_CONCURRENT_WALLETS = 16;

interface WalletSummary {
  readonly wallet: string;
  readonly threshold: number;
  readonly nodes: readonly string[];
  readonly committed: number;
  readonly next?: number;
  readonly settled: boolean;
  readonly advice: readonly WalletStatusWarning['code'][];
  /** Nodes whose KV store could not be read. */
  readonly away: readonly string[];
  readonly sharedRoot: SameClusterNodeGroups;
}

/** `quorate shares list`: lists the wallets in quorate.yaml, with the epoch of each. */
export const command = defineCommand({
  options: walletOptions,
  examples: [
    {
      command: 'quorate shares list',
      text: "list the wallets; exit 2 if a node's KV store is unreachable, 3 if it is sealed",
    },
  ],
  async run(context, values) {
    const wallets = Object.keys((await context.config())?.wallets ?? {}).sort();
    if (wallets.length === 0) {
      throw new QuorateError('usage', 'quorate.yaml defines no wallets', { hint: 'Define a wallet under "wallets:".' });
    }
    const loginAt = createOperatorSessionCache(context);
    const away: Error[] = [];
    const reasons: string[] = [];
    const lineOf = async (name: string): Promise<WalletSummary> => {
      const known = await loadConfiguredWallet(context, name, values);
      const { reached, shared } = await connectToNodeKvStores(context, known, loginAt);
      const gathered = await collectSignedStatements(known.wallet, reached);
      const { statements, faults } = gathered;
      const signs = findKvStoreAnomalies(known.wallet, gathered);
      const { committed, next, settled, advice } = computeWalletStatus(
        known.wallet,
        computeWalletState(known.wallet, statements),
        signs,
      );
      const { threshold, nodes } = known.wallet;
      away.push(...faults.values());
      reasons.push(...[...faults].map(([node, { message }]) => `${name}: cannot read ${node}'s KV store: ${message}`));
      const which = { wallet: name, threshold, nodes: [...nodes.keys()].sort() };
      const where = {
        committed,
        settled,
        ...omitUndefined({ next }),
        advice: [...new Set(advice.map(({ code }) => code))],
      };
      return { ...which, ...where, away: [...faults.keys()], sharedRoot: shared };
    };
    const lines: WalletSummary[] = [];
    for (let from = 0; from < wallets.length; from += MAX_CONCURRENT_WALLETS) {
      lines.push(...(await Promise.all(wallets.slice(from, from + MAX_CONCURRENT_WALLETS).map(lineOf))));
    }
    context.output.result(lines, () => [
      ...formatTable(lines.map(formatWalletRow), ['wallet', 'nodes', 'threshold', 'epoch', 'state']),
      ...reasons,
      ...lines.flatMap(({ wallet, sharedRoot }) =>
        formatSharedClusterWarnings(sharedRoot).map((line) => `${wallet}: ${line}`),
      ),
    ]);
    return getExitStatusForKvStoreErrors(away);
  },
});

function formatWalletRow(line: WalletSummary): string[] {
  const epoch = line.committed === 0 ? '-' : line.committed.toString();
  return [line.wallet, line.nodes.join(' '), line.threshold.toString(), epoch, describeWalletState(line)];
}

const ADVICE_LABELS: Readonly<Record<WalletStatusWarning['code'], string>> = {
  'share-lost': 'a share is lost',
  'backup-missing': 'a backup is missing',
  'epoch-kept': 'old key shares are not destroyed yet',
  'store-rolled-back': 'a KV store was rolled back',
  'unknown-signer': 'a signing key differs from quorate.yaml',
  'attempts-differ': 'the nodes stored shares from different refreshes',
  'no-evidence': 'confirmed without a test signature',
};

function describeWalletState({ away, next, settled, committed, advice }: WalletSummary): string {
  const state =
    next !== undefined
      ? `epoch ${next} is in progress`
      : settled || advice.length > 0
        ? advice.map((code) => ADVICE_LABELS[code]).join('; ') || 'all nodes agree'
        : committed === 0
          ? 'no epoch is committed'
          : 'not all nodes use the current key shares yet';
  return away.length === 0 ? state : `${state}; not read: ${away.join(', ')}`;
}
