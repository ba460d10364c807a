import { QuorateError } from '../../../core/errors.ts';
import { isAccepted } from '../../findings.ts';
import type { Run } from '../../kind.ts';
import type { HeldShares } from '../../quorum/held-shares.ts';
import { presentShares } from '../../quorum/share-set.ts';
import { shareDrill } from '../../rotation/drill.ts';

/**
 * Collects the current unseal shares into `held`, and tries them in a drill: an unsealed server accepts any text at
 * `sys/unseal`. Remote custodians give theirs to the drill themselves. The caller holds the ceremony lock.
 * @throws QuorateError `shares-wrong`.
 */
export async function proveShares(run: Run, held: HeldShares, threshold: number): Promise<void> {
  const set = presentShares(run, 'the shares');
  const isInRoom = run.remote === undefined;
  if (isInRoom) await held.collect(run, set, threshold);
  const options = { refusalIsAnswer: true, tolerate: isAccepted(run, 'reachable') || isAccepted(run, 'unsealed') };
  const { opens, givers } = await shareDrill(isInRoom ? held.replay(run) : run, 'rotate-root-key', set, options);
  if (!opens) {
    throw new QuorateError('shares-wrong', 'the submitted shares do not unseal the cluster', {
      hint: 'Do not restart any peer: it would stay sealed. Resume the ceremony with the shares of the latest rotation.',
    });
  }
  const finding = `these shares unseal the cluster: ${givers.join(', ')}`.slice(0, 390);
  await run.record({ event: 'check', code: 'shares', ok: true, finding });
  run.people.say(`  ${finding}`);
}
