import { QuorateError } from '../../core/errors.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { collectCurrentShares, type StartedRotation } from './collect-shares.ts';
import type { KeyRotationKind } from '../../ceremony-protocol/operations/rotation-api.ts';
import type { ShareCollectionOptions } from '../quorum/share-collection-options.ts';
import type { ShareSet } from '../quorum/share-set.ts';
import { cancelStaleKeyOperations } from './cancel-stale-rekey-or-generate-root.ts';
import { withStartedRotation } from './start-and-cancel-rotation.ts';
import type { PgpPublicKeyInfo } from '../../core/openpgp/openpgp.ts';
import { findDrillKeys, checkDrillKeys } from '../remote/drill-keys.ts';
import { type RotationPlan, listCustodianPgpKeys } from './plan.ts';

interface DrillOptions extends Pick<ShareCollectionOptions, 'refusalIsAnswer' | 'onAccepted'> {
  readonly tolerate?: boolean;
  /** The rotation of which this drill is a part. */
  readonly plan?: RotationPlan;
}

interface DrillResult {
  readonly opens: boolean;
  /** The custodians whose shares were accepted, as far as the roster identifies them. */
  readonly givers: readonly string[];
}

/**
 * Tests a set of shares without changing the cluster: starts a rotation with verification, and cancels it once the
 * server has accepted the shares.
 */
export async function runShareDrill(
  run: CeremonyContext,
  purpose: KeyRotationKind,
  set: ShareSet,
  options: DrillOptions = {},
): Promise<DrillResult> {
  const { keys, threshold } = await chooseTestShareRecipients(run, options.plan);
  const request = { shares: keys.length, threshold, pgpKeys: keys.map((key) => key.binaryBase64), backup: false };
  const attempt = async (started: StartedRotation): Promise<DrillResult> => {
    const outcome = await collectCurrentShares(run, started, set, {
      refusalIsAnswer: options.refusalIsAnswer ?? false,
      onAccepted: options.onAccepted,
    });
    const { operation, nonce } = started;
    const issued = outcome.kind === 'complete' ? outcome.made.issued : undefined;
    if (issued !== undefined && issued.fingerprints.length !== keys.length) {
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

/**
 * Remote custodians cannot see that a key was discarded, so their drills encrypt the test shares to the custodians
 * themselves. An administrator who did not cancel the drill would still need a quorum. A machine into which the shares
 * are typed is trusted anyway, and needs no custodian's public key.
 * @throws QuorateError `roster-invalid` if too few public keys are available.
 */
async function chooseTestShareRecipients(
  run: CeremonyContext,
  plan: RotationPlan | undefined,
): Promise<{ readonly keys: readonly PgpPublicKeyInfo[]; readonly threshold: number }> {
  if (run.remote === undefined) return { keys: [await run.tools.discardedKey()], threshold: 1 };
  if (plan !== undefined) return { keys: listCustodianPgpKeys(plan), threshold: plan.threshold };
  const keys = await findDrillKeys(run);
  const { message, fix, severity } = checkDrillKeys(run, keys);
  if (severity === 'error') throw new QuorateError('roster-invalid', message, { hint: fix });
  return { keys, threshold: keys.length };
}
