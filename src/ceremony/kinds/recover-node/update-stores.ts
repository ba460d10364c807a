import { QuorateError } from '../../../core/errors.ts';
import {
  type MpcNodeKvStoreConnection,
  syncShareStatusStatements,
} from '../../../wallet/shares/sync-share-status-statements.ts';
import type { CeremonyContext } from '../../engine/ceremony-kind.ts';
import { isFailedCheckOverridden } from '../../preflight/findings.ts';
import { assessWallet, type WalletAssessment } from './assess-wallet.ts';
import { COMMIT_RECORD_CHECK } from './preflight.ts';
import { recordWalletCheck } from './recovery-context.ts';
import type { NodeWallet, ReplacementMachine } from './replacement-machine.ts';

export const STORE_BEHIND_CHECK = 'store-behind';

/**
 * Assesses a wallet within a step. A resumed ceremony has no preflight, and the stores or backups may have changed.
 * @throws QuorateError `epoch-stale` if the backup may not be the latest, unless that was accepted.
 */
export async function reassessWallet(
  run: CeremonyContext,
  machine: ReplacementMachine,
  target: NodeWallet,
): Promise<WalletAssessment> {
  const assessment = await assessWallet(machine, target);
  const { uncertainty, committed } = assessment;
  if (uncertainty === undefined || isFailedCheckOverridden(run, COMMIT_RECORD_CHECK)) return assessment;
  throw new QuorateError(
    'epoch-stale',
    `${target.name}: an epoch after the backup's epoch ${committed} may exist, because ${uncertainty}`,
    { hint: `Fix this and resume, or start again: quorate node recover --accept ${COMMIT_RECORD_CHECK} --reason TEXT` },
  );
}

/** Copies the statements of all stores and manifests to every store that the operator can write. */
export async function updateStores(run: CeremonyContext, machine: ReplacementMachine): Promise<void> {
  for (const target of await machine.listWallets()) {
    const assessment = await reassessWallet(run, machine, target);
    // Recorded first: after the copy, nothing shows that a store was behind.
    for (const node of assessment.storesBehind) {
      const finding = `${node}'s KV store is behind epoch ${assessment.committed}`;
      await recordWalletCheck(run, STORE_BEHIND_CHECK, target.name, finding, { node });
    }
    const failed = await copyStatements(machine, assessment);
    const result =
      failed.length === 0
        ? 'every KV store has all known statements'
        : {
            problem: `the KV stores of ${failed.join(', ')} were not updated`,
            fix: `As an operator, run quorate shares refresh ${target.name}.`,
          };
    await recordWalletCheck(run, 'stores-updated', target.name, result);
  }
}

/** @returns the nodes whose stores could not be read or written. */
export async function copyStatements(
  machine: ReplacementMachine,
  { target, statements }: Pick<WalletAssessment, 'target' | 'statements'>,
): Promise<string[]> {
  const known: MpcNodeKvStoreConnection = {
    node: '',
    store: {
      statements: () => Promise.resolve(statements),
      envelopes: () => Promise.resolve([]),
      publish: () => Promise.resolve(),
    },
  };
  const { storeErrors } = await syncShareStatusStatements(target.wallet, [
    ...(await machine.connectToStores(target)),
    known,
  ]);
  return [...storeErrors.keys()].sort();
}
