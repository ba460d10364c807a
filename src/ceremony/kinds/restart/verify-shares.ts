import { QuorateError } from '../../../core/errors.ts';
import { isFailedCheckOverridden } from '../../preflight/findings.ts';
import type { CeremonyContext } from '../../engine/ceremony-kind.ts';
import type { InMemoryShares } from '../../quorum/in-memory-shares.ts';
import { getCurrentShareSet } from '../../quorum/share-set.ts';
import { runShareDrill } from '../../rotation/test-shares-with-trial-rekey.ts';

/**
 * Collects the current unseal shares into `shares` and verifies them in a drill, because an unsealed server accepts any
 * text at `sys/unseal`. Remote custodians submit theirs to the drill directly. The caller holds the ceremony lock.
 * @throws QuorateError `shares-wrong`.
 */
export async function verifyUnsealShares(
  run: CeremonyContext,
  shares: InMemoryShares,
  threshold: number,
): Promise<void> {
  const set = getCurrentShareSet(run, 'the shares');
  const isLocal = run.remote === undefined;
  if (isLocal) await shares.collect(run, set, threshold);
  const options = {
    refusalIsAnswer: true,
    tolerate: isFailedCheckOverridden(run, 'reachable') || isFailedCheckOverridden(run, 'unsealed'),
  };
  const { opens, givers } = await runShareDrill(isLocal ? shares.replay(run) : run, 'rotate-root-key', set, options);
  if (!opens) {
    throw new QuorateError('shares-wrong', 'the submitted shares do not unseal the cluster', {
      hint: 'Do not restart any peer: it would stay sealed. Resume the ceremony with the shares of the latest rotation.',
    });
  }
  const finding = `these shares unseal the cluster: ${givers.join(', ')}`.slice(0, 390);
  await run.record({ event: 'check', code: 'shares', ok: true, finding });
  run.people.say(`  ${finding}`);
}
