import { defined } from '../../../core/defined.ts';
import { QuorateError } from '../../../core/errors.ts';
import { tableLines } from '../../../core/layout.ts';
import { viewOf } from '../../shares/epochs.ts';
import { gather, inspectStores } from '../../shares/relay.ts';
import { type Advice, statusOf } from '../../shares/status.ts';
import { defineCommand } from '../../../cli/command.ts';
import { exitFor, openStores, operatorLogins } from './stores.ts';
import { knownWallet, type SharedRoot, sharedRootLines, walletOptions } from './wallet.ts';

/** How many wallets are read together: so that no server is flooded. */
const AT_ONCE = 16;

interface Line {
  readonly wallet: string;
  readonly threshold: number;
  readonly nodes: readonly string[];
  readonly committed: number;
  readonly next?: number;
  readonly settled: boolean;
  readonly advice: readonly Advice['code'][];
  /** Nodes whose store was not reached. */
  readonly away: readonly string[];
  readonly sharedRoot: SharedRoot;
}

/** `quorate shares list`: the wallets of quorate.yaml, and the epoch of each. */
export const command = defineCommand({
  options: walletOptions,
  examples: [
    {
      command: 'quorate shares list',
      text: "list the wallets; exit 2 if a node's store is unreachable, 3 if it is sealed",
    },
  ],
  async run(context, values) {
    const wallets = Object.keys((await context.config())?.wallets ?? {}).sort();
    if (wallets.length === 0) {
      throw new QuorateError('usage', 'quorate.yaml defines no wallets', { hint: 'Define a wallet under "wallets:".' });
    }
    const loginAt = operatorLogins(context);
    const away: Error[] = [];
    const reasons: string[] = [];
    const lineOf = async (name: string): Promise<Line> => {
      const known = await knownWallet(context, name, values);
      const { reached, shared } = await openStores(context, known, loginAt);
      const gathered = await gather(known.wallet, reached);
      const { statements, faults } = gathered;
      const signs = inspectStores(known.wallet, gathered);
      const { committed, next, settled, advice } = statusOf(known.wallet, viewOf(known.wallet, statements), signs);
      const { threshold, nodes } = known.wallet;
      away.push(...faults.values());
      reasons.push(...[...faults].map(([node, { message }]) => `${name}: cannot read ${node}'s store: ${message}`));
      const which = { wallet: name, threshold, nodes: [...nodes.keys()].sort() };
      const where = { committed, settled, ...defined({ next }), advice: [...new Set(advice.map(({ code }) => code))] };
      return { ...which, ...where, away: [...faults.keys()], sharedRoot: shared };
    };
    const lines: Line[] = [];
    for (let from = 0; from < wallets.length; from += AT_ONCE) {
      lines.push(...(await Promise.all(wallets.slice(from, from + AT_ONCE).map(lineOf))));
    }
    context.output.result(lines, () => [
      ...tableLines(lines.map(row), ['wallet', 'nodes', 'threshold', 'epoch', 'state']),
      ...reasons,
      ...lines.flatMap(({ wallet, sharedRoot }) => sharedRootLines(sharedRoot).map((line) => `${wallet}: ${line}`)),
    ]);
    return exitFor(away);
  },
});

function row(line: Line): string[] {
  const epoch = line.committed === 0 ? '-' : line.committed.toString();
  return [line.wallet, line.nodes.join(' '), line.threshold.toString(), epoch, stateWords(line)];
}

const ADVICE_WORDS: Readonly<Record<Advice['code'], string>> = {
  'share-lost': 'a share is lost',
  'backup-missing': 'a backup is missing',
  'epoch-kept': 'an earlier epoch is not retired',
  'store-rolled-back': 'a store was rolled back',
  'unknown-signer': 'a signing key does not match',
  'attempts-differ': 'the nodes staged different refresh attempts',
  'no-evidence': 'confirmed without evidence',
};

function stateWords({ away, next, settled, committed, advice }: Line): string {
  const state =
    next !== undefined
      ? `epoch ${next} is in progress`
      : settled || advice.length > 0
        ? advice.map((code) => ADVICE_WORDS[code]).join('; ') || 'all nodes agree'
        : committed === 0
          ? 'no epoch is committed'
          : 'not all nodes have switched epoch';
  return away.length === 0 ? state : `${state}; not read: ${away.join(', ')}`;
}
