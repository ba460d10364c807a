import { defineCommand } from '../../../cli/command.ts';
import type { Context } from '../../../cli/context.ts';
import { EXIT, type Exit, isQuorateError, QuorateError } from '../../../core/errors.ts';
import { hangingLines } from '../../../core/layout.ts';
import { verifyPublic } from '../../shares/commitment.ts';
import type { Wallet } from '../../shares/epochs.ts';
import type { Reached } from '../../shares/relay.ts';
import { type CheckPublic, type Finding, type SeenStore, verifyWallet } from '../../shares/verify.ts';
import { onNodeOptions, openNode, walletArgument } from './open-node.ts';
import { warnOfSingleLoss } from './status-report.ts';
import { exitFor, openStores } from './stores.ts';
import { runVerifier } from './verifier.ts';
import { type KnownWallet, knownWallet, type SharedRoot, sharedRootLines } from './wallet.ts';
import { nodeWallet } from './given-wallet.ts';

/** `quorate shares verify WALLET`: checks all stores without decrypting, or decrypts the share of the node that it runs on. */
export const command = defineCommand({
  arguments: [walletArgument],
  options: {
    ...onNodeOptions,
    node: { value: 'NAME', description: 'run on this node: decrypt its share, and verify its backups' },
  },
  examples: [
    {
      command: 'quorate shares verify treasury',
      text: 'check all stores; exit 5 on a problem, 2 if a store is unreachable, 3 if it is sealed',
    },
    {
      command: 'quorate shares verify treasury --node north',
      text: 'nightly, on each node: check its share and backups; changes nothing',
    },
  ],
  async run(context, values, [name = '']) {
    if (values.node === undefined) {
      if (values.home !== undefined) throw new QuorateError('usage', '--home requires --node');
      const known = await knownWallet(context, name, values);
      const { reached, shared } = await openStores(context, known);
      const stores = await Promise.all(reached.map(seenStore));
      const findings = await verifyWallet(known.wallet, stores, publicChecker(context, known.wallet));
      const exit = report(context, known, findings, shared, stores);
      context.output.say(`No share was decrypted. On each node, run: quorate shares verify ${name} --node NODE`);
      return exit;
    }
    const known = await nodeWallet(context, name, values);
    const node = await openNode(context, known, values, { reading: true });
    const stores = [await seenStore({ node: node.name, store: node.store })];
    const { verifyNode } = await import('./verify-node.ts');
    const findings = [
      ...(await verifyWallet(known.wallet, stores, publicChecker(context, known.wallet, { isOptional: true }))),
      ...(stores.some(({ statements }) => statements instanceof QuorateError)
        ? []
        : await verifyNode(context, known, node, values)),
    ];
    return report(context, known, findings, [], stores);
  },
});

function report(
  context: Context,
  known: KnownWallet,
  findings: readonly Finding[],
  shared: SharedRoot,
  stores: readonly SeenStore[],
): Exit {
  context.output.result({ wallet: known.wallet.name, findings, sharedRoot: shared }, () => [
    ...findingLines(context, findings),
    ...sharedRootLines(shared),
  ]);
  warnOfSingleLoss(context, known);
  if (findings.some(({ verdict }) => verdict === 'wrong')) return EXIT.unverified;
  return exitFor(stores.flatMap(({ statements }) => (statements instanceof QuorateError ? [statements] : [])));
}

async function seenStore({ node, store, fault }: Reached): Promise<SeenStore> {
  if (store === undefined) {
    const away = isQuorateError(fault) ? fault : new QuorateError('server-unreachable', 'the server is unreachable');
    return { node, statements: away, envelopes: away };
  }
  const [statements, envelopes] = await Promise.all([orFault(store.statements()), orFault(store.envelopes())]);
  return { node, statements, envelopes };
}

async function orFault<T>(reading: Promise<T>): Promise<T | QuorateError> {
  try {
    return await reading;
  } catch (error) {
    if (isQuorateError(error) && error.code !== 'cancelled' && error.code !== 'bug') return error;
    throw error;
  }
}

/**
 * Checks Feldman commitments itself, and asks the verifier about other schemes. A verifier that reads shares only runs on
 * nodes. @param isOptional the verifier need not be installed on this machine.
 */
function publicChecker(context: Context, { verifier }: Wallet, { isOptional = false } = {}): CheckPublic {
  return async (headers) => {
    const [publicKey] = await Promise.all(headers.map(verifyPublic));
    if (publicKey !== undefined) return { publicKey, by: 'quorate' };
    if (verifier === undefined || verifier.readsShare) return { by: 'nobody' };
    try {
      await runVerifier(context, verifier.program, headers);
      return { by: 'verifier' };
    } catch (error) {
      if (isOptional && isQuorateError(error, 'program-missing')) return { by: 'nobody' };
      throw error;
    }
  };
}

function findingLines({ output: { paint } }: Context, findings: readonly Finding[]): string[] {
  const words = {
    good: paint.good('good '),
    open: paint.strong('open '),
    wrong: paint.bad('WRONG'),
    unreachable: paint.bad('DOWN '),
  };
  const subjects = findings.map(({ node, epoch }) =>
    [...(epoch === undefined ? [] : [`epoch ${epoch}`]), ...(node === undefined ? [] : [node])].join(', '),
  );
  const width = Math.max(0, ...subjects.map(({ length }) => length));
  return findings.flatMap(({ verdict, text }, at) =>
    hangingLines(`${words[verdict]}  ${(subjects[at] ?? '').padEnd(width)}  `, text),
  );
}
