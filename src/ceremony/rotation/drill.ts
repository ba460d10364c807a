import { QuorateError } from '../../core/errors.ts';
import type { Run } from '../kind.ts';
import { collectToday, type Started } from './collect.ts';
import type { RotationPurpose } from './operation.ts';
import type { ShareSet } from '../quorum/share-set.ts';
import { sweep } from './sweep.ts';
import { withOperation } from './with-operation.ts';

interface Drilled {
  readonly opens: boolean;
  /** Whose shares did, as far as a roster knows. */
  readonly givers: readonly string[];
}

/**
 * Finds out whether a set of shares opens the cluster, and changes nothing: a 1-of-1 rotation with verification, which
 * is cancelled once the server has said that the shares are right. Its one void share is encrypted to a key that
 * nobody holds, so that not even a stale operation on another peer can be brought alive.
 */
export async function shareDrill(
  run: Run,
  purpose: RotationPurpose,
  set: ShareSet,
  options: { readonly refusalIsAnswer?: boolean; readonly tolerate?: boolean } = {},
): Promise<Drilled> {
  const { binaryBase64 } = await run.tools.discardedKey();
  const request = { shares: 1, threshold: 1, pgpKeys: [binaryBase64], backup: false };
  const attempt = async (started: Started): Promise<Drilled> => {
    const outcome = await collectToday(run, started, set, { refusalIsAnswer: options.refusalIsAnswer ?? false });
    const { operation, nonce } = started;
    const issued = outcome.kind === 'complete' ? outcome.made.issued : undefined;
    if (issued !== undefined && issued.fingerprints.length !== 1) {
      throw new QuorateError('server-response', `${operation.peer} returned the drill's throwaway share unencrypted`, {
        hint: "The drill was cancelled, so that share is not valid. Check the server's version.",
      });
    }
    await operation.cancel(nonce);
    return { opens: outcome.kind === 'complete', givers: outcome.kind === 'complete' ? outcome.givers : [] };
  };
  const tolerate = options.tolerate ?? false;
  const drilled = await withOperation(run, purpose, 'drill', request, attempt, { tolerate });
  await sweep(run, { tolerate });
  return drilled;
}
