import type { Context } from '../../../cli/context.ts';
import { counted, fittedTable, hangingLines, wrapLines } from '../../../core/layout.ts';
import { viewOf } from '../../shares/epochs.ts';
import { type Gathered, inspectStores } from '../../shares/relay.ts';
import { statusOf, type WalletStatus, withDoubts } from '../../shares/status.ts';
import { assessSurvival, singleLossWarning, type Survival } from '../../shares/survival.ts';
import { type DescribedWallet, type KnownWallet, type SharedRoot, sharedRootLines } from './wallet.ts';

/** Prints a wallet's status as the command's result. @param extra more keys for the JSON. */
export function reportStatus(
  context: Context,
  known: DescribedWallet,
  gathered: Gathered,
  shared: SharedRoot,
  extra: object = {},
): void {
  const { wallet, config } = known;
  const { lacks, faults } = gathered;
  const view = viewOf(wallet, gathered.statements);
  const signs = inspectStores(wallet, gathered);
  const status = statusOf(wallet, view, signs);
  const sites = Object.entries(config.nodes).map(([node, { cluster, region }]) => {
    // Two names in quorate.yaml can be one cluster.
    const [first = node] = shared.find((group) => group.includes(node)) ?? [];
    const name = config.nodes[first]?.cluster ?? cluster;
    return { node, cluster: name, region: region ?? name };
  });
  const current = withDoubts(view, signs).epochs.get(view.committed);
  const survival = current === undefined ? [] : assessSurvival(wallet, current, sites);
  const nodes = status.nodes.map((one) => ({
    ...one,
    ...(faults.has(one.node) ? { fault: faults.get(one.node) } : { lacks: lacks.get(one.node) }),
  }));
  context.output.result({ wallet: wallet.name, ...status, nodes, survival, ...extra, sharedRoot: shared }, (width) => [
    ...nodeLines(status, gathered, width),
    '',
    ...stateLines(context, status),
    ...survivalLines(context, survival),
    ...sharedRootLines(shared),
  ]);
  warnOfSingleLoss(context, known);
}

/** A node without quorate.yaml cannot know whether the wallet accepts the risk. */
export function warnOfSingleLoss({ output }: Context, { wallet, config }: KnownWallet): void {
  const warning = config === undefined || config.backup === 'none' ? undefined : singleLossWarning(wallet);
  if (warning !== undefined) output.warn(warning);
}

const COLUMNS = [
  ['staged', 'staged'],
  ['signed', 'signed'],
  ['acknowledged', 'acknowledged'],
  ['backed up', 'backedUp'],
  ['confirmed', 'confirmed'],
  ['retired', 'retired'],
  ['abandoned', 'abandoned'],
] as const;

/** Columns without an entry are left out, to keep the table narrow. */
function nodeLines({ nodes }: WalletStatus, { lacks, faults }: Gathered, width: number): string[] {
  const columns = COLUMNS.filter(([, key], at) => at < 3 || nodes.some((one) => one[key].length > 0));
  const store = (node: string): string => {
    const missing = lacks.get(node) ?? 0;
    if (faults.has(node)) return 'not read';
    return missing === 0 ? 'up to date' : `lacks ${counted(missing, 'statement', 'statements')}`;
  };
  const rows = nodes.map((one) => [one.node, ...columns.map(([, key]) => one[key].join(' ')), store(one.node)]);
  return [
    ...fittedTable(rows, ['node', ...columns.map(([title]) => title), 'store'], width),
    ...[...faults].flatMap(([node, { message }]) => wrapLines(`${node}: ${message}`)),
  ];
}

function stateLines({ output: { paint } }: Context, status: WalletStatus): string[] {
  const committed = status.committed === 0 ? 'no epoch is committed' : `epoch ${status.committed} is committed`;
  const next = status.next === undefined ? '' : `; epoch ${status.next} is in progress`;
  const isEverywhere = status.settled && status.nodes.every(({ lost }) => !lost.includes(status.committed));
  return [
    `${committed}${next}${isEverywhere ? ', by all nodes' : ''}`,
    ...(status.publicKey === undefined ? [] : [`public key ${status.publicKey}`]),
    ...status.nodes
      .filter(({ contradicted }) => contradicted.length > 0)
      .map(
        ({ node, contradicted }) =>
          `${node} signed contradictory statements in epoch ${contradicted.join(' ')}: run quorate shares verify`,
      ),
    ...status.advice.flatMap(({ severity, text }) =>
      hangingLines(severity === 'wrong' ? paint.bad('WRONG  ') : paint.strong('open   '), text),
    ),
  ];
}

const LOSSES: Readonly<Record<Survival['loss'], string>> = {
  disk: "a node's disk",
  hsm: "a node's HSM",
  cluster: 'a cluster',
  region: 'a region',
};

function survivalLines({ output: { paint } }: Context, survival: readonly Survival[]): string[] {
  if (survival.length === 0) return [];
  const words = {
    'yes': paint.good('yes    '),
    'no': paint.bad('NO     '),
    'unknown': paint.warn('unknown'),
    'not applicable': paint.dim('-      '),
  };
  return [
    '',
    "According to the nodes' reports, the wallet survives the loss of:",
    ...survival.flatMap(({ loss, survives, reason }) =>
      hangingLines(`  ${LOSSES[loss].padEnd(15)}${words[survives]}  `, reason),
    ),
  ];
}
