import { omitUndefined } from '../../../core/omit-undefined.ts';
import { QuorateError } from '../../../core/errors.ts';
import { formatTable } from '../../../core/text-layout.ts';
import type { SameClusterNodeGroups } from '../../shares/node-locations.ts';
import { computeWalletState, type Wallet } from '../../shares/share-version-state.ts';
import {
  type CollectedShareStatusStatements,
  findKvStoreAnomalies,
} from '../../shares/sync-share-status-statements.ts';
import {
  type WalletStatusWarning,
  computeWalletStatus,
  describeWalletWithoutCommittedShares,
} from '../../shares/status.ts';
import { defineCommand } from '../../../cli/command.ts';
import {
  collectIndependentStatements,
  getExitStatusForKvStoreErrors,
  connectToNodeKvStores,
  createOperatorSessionCache,
} from '../../cli/operator-vault-sessions.ts';
import { loadConfiguredWallet, formatSharedClusterWarnings, walletOptions } from '../../cli/load-wallet.ts';
import { getNodeSet } from '../../shares/node-sets.ts';

/** Limits concurrent reads, to avoid overloading a server. */
const MAX_CONCURRENT_WALLETS = 16;

interface WalletSummary {
  readonly wallet: string;
  /** A keyring has one summary for each node. */
  readonly kind?: 'keyring';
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
      text: 'list the wallets; exit 2 if a KV store is unreachable, 3 if it is sealed',
    },
  ],
  async run(context, values) {
    const wallets = Object.keys((await context.config())?.wallets ?? {}).sort();
    if (wallets.length === 0) {
      throw new QuorateError('usage', 'quorate.yaml defines no wallets', { hint: 'Define a wallet under "wallets:".' });
    }
    const getSession = createOperatorSessionCache(context);
    const allStoreErrors: Error[] = [];
    const errorLines: string[] = [];
    const summariseWallet = async (name: string): Promise<WalletSummary[]> => {
      const loadedWallet = await loadConfiguredWallet(context, name, values);
      const { reached, shared } = await connectToNodeKvStores(context, loadedWallet, getSession);
      const parts = await collectIndependentStatements(loadedWallet, reached);
      return parts.map(({ own, collected }) => summarise(own.wallet, collected, shared));
    };
    const summarise = (
      wallet: Wallet,
      collected: CollectedShareStatusStatements,
      shared: SameClusterNodeGroups,
    ): WalletSummary => {
      const { name, kind } = wallet;
      const { statements, storeErrors } = collected;
      const anomalies = findKvStoreAnomalies(wallet, collected);
      const { committed, next, settled, advice } = computeWalletStatus(
        wallet,
        computeWalletState(wallet, statements),
        anomalies,
      );
      const { threshold, nodes } = getNodeSet(wallet, committed);
      allStoreErrors.push(...storeErrors.values());
      errorLines.push(
        ...[...storeErrors].map(([node, { message }]) => `${name}: cannot read ${node}'s KV store: ${message}`),
      );
      const walletFields = { wallet: name, ...omitUndefined({ kind }), threshold, nodes };
      const statusFields = {
        committed,
        settled,
        ...omitUndefined({ next }),
        advice: [...new Set(advice.map(({ code }) => code))],
      };
      return { ...walletFields, ...statusFields, away: [...storeErrors.keys()], sharedRoot: shared };
    };
    const summaries: WalletSummary[] = [];
    for (let offset = 0; offset < wallets.length; offset += MAX_CONCURRENT_WALLETS) {
      summaries.push(
        ...(await Promise.all(wallets.slice(offset, offset + MAX_CONCURRENT_WALLETS).map(summariseWallet))).flat(),
      );
    }
    context.output.result(summaries, () => [
      ...formatTable(summaries.map(formatWalletRow), ['wallet', 'nodes', 'threshold', 'epoch', 'state']),
      ...errorLines,
      ...new Set(
        summaries.flatMap(({ wallet, sharedRoot }) =>
          formatSharedClusterWarnings(sharedRoot).map((line) => `${wallet}: ${line}`),
        ),
      ),
    ]);
    return getExitStatusForKvStoreErrors(allStoreErrors);
  },
});

function formatWalletRow(summary: WalletSummary): string[] {
  const epoch = summary.committed === 0 ? '-' : summary.committed.toString();
  return [
    summary.wallet,
    summary.nodes.join(' '),
    summary.kind ?? summary.threshold.toString(),
    epoch,
    describeWalletState(summary),
  ];
}

const ADVICE_LABELS: Readonly<Record<WalletStatusWarning['code'], string>> = {
  'share-lost': 'a share is lost',
  'backup-missing': 'a backup is missing',
  'epoch-kept': 'old key shares are not destroyed yet',
  'store-rolled-back': 'a KV store was rolled back',
  'unknown-signer': 'a signing key differs from quorate.yaml',
  'attempts-differ': 'the nodes stored shares from different refreshes',
  'nodes-differ': 'the nodes differ from quorate.yaml',
  'resharing': 'a resharing is in progress',
  'wallet-retired': 'retired, or being retired',
  'no-evidence': 'confirmed without a test signature',
};

function describeWalletState({ kind, away, next, settled, committed, advice }: WalletSummary): string {
  const state =
    next !== undefined
      ? `epoch ${next} is in progress`
      : settled || advice.length > 0
        ? advice.map((code) => ADVICE_LABELS[code]).join('; ') || (kind === undefined ? 'all nodes agree' : 'backed up')
        : committed === 0
          ? describeWalletWithoutCommittedShares(away.length > 0)
          : 'not all nodes use the current key shares yet';
  return away.length === 0 ? state : `${state}; not read: ${away.join(', ')}`;
}
