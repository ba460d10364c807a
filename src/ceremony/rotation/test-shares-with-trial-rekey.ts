import { QuorateError } from '../../core/errors.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { collectCurrentShares, type StartedRotation } from './collect-shares.ts';
import type { KeyRotationKind } from '../../ceremony-protocol/operations/rotation-api.ts';
import type { ShareSet } from '../quorum/share-set.ts';
import { cancelStaleKeyOperations } from './cancel-stale-rekey-or-generate-root.ts';
import { withStartedRotation } from './start-and-cancel-rotation.ts';

interface DrillResult {
  readonly opens: boolean;
  /** The custodians whose shares were accepted, as far as the roster identifies them. */
  readonly givers: readonly string[];
}

/**
 * Tests a set of shares without changing the cluster: starts a 1-of-1 rotation with verification, and cancels it once
 * the server has accepted the shares. The one new share is encrypted to a discarded key, so that not even a stale
 * operation on another peer can be completed.
 */
export async function runShareDrill(
  run: CeremonyContext,
  purpose: KeyRotationKind,
  set: ShareSet,
  options: { readonly refusalIsAnswer?: boolean; readonly tolerate?: boolean } = {},
): Promise<DrillResult> {
  const { binaryBase64 } = await run.tools.discardedKey();
  const request = { shares: 1, threshold: 1, pgpKeys: [binaryBase64], backup: false };
  const attempt = async (started: StartedRotation): Promise<DrillResult> => {
    const outcome = await collectCurrentShares(run, started, set, {
      refusalIsAnswer: options.refusalIsAnswer ?? false,
    });
    const { operation, nonce } = started;
    const issued = outcome.kind === 'complete' ? outcome.made.issued : undefined;
    if (issued !== undefined && issued.fingerprints.length !== 1) {
      throw new QuorateError(
        'server-response',
        `${operation.peer} returned an unencrypted share from the test rotation (drill)`,
        {
          hint: "The test rotation was cancelled, so the unencrypted share is not valid. Check the server's version.",
        },
      );
    }
    await operation.cancel(nonce);
    return { opens: outcome.kind === 'complete', givers: outcome.kind === 'complete' ? outcome.givers : [] };
  };
  const tolerate = options.tolerate ?? false;
  const result = await withStartedRotation(run, purpose, 'drill', request, attempt, { tolerate });
  await cancelStaleKeyOperations(run, { tolerate });
  return result;
}
