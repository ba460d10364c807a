import { join } from 'node:path';
import { QuorateError } from '../../core/errors.ts';
import type { CeremonyContext, CeremonyStep } from '../engine/ceremony-kind.ts';
import { withActiveNodeChangeDetection } from '../../ceremony-protocol/cluster/active-node.ts';
import { collectShareDecryptionProofs } from '../shares/confirm-share-decryption.ts';
import { slugifyPersonName } from '../../ceremony-protocol/scripts/common-fields.ts';
import { type RotationAttempt, getCurrentRotationAttempt } from './attempt-state.ts';
import { collectCurrentShares } from './collect-shares.ts';
import { RotationOperation } from '../../ceremony-protocol/operations/rotation-api.ts';
import {
  listCustodianPgpKeys,
  requireRotationAttempt,
  getNextShareGenerationNumber,
  type RotationPlan,
  getDecryptionProofs,
} from './plan.ts';
import { getCurrentShareSet } from '../quorum/share-set.ts';
import { withStartedRotation } from './start-and-cancel-rotation.ts';
import { decodeEncryptedShare, writeIssuedShareFiles } from '../shares/save-issued-shares.ts';

const SHARES_COMPROMISED_HINT =
  'Nothing has taken effect, and the old shares are still valid. Treat these new shares as compromised.';

/** Returns the path of a custodian's new share. Each attempt has a separate folder. */
function issuedFile(attempt: RotationAttempt, name: string): string {
  return join(`issued-${attempt.number}`, `${slugifyPersonName(name)}.pgp`);
}

/** Collects the current shares, and saves the newly issued shares to disk before they are used. */
export function createCollectSharesStep(plan: RotationPlan): CeremonyStep {
  return {
    id: 'collect',
    title: 'the current custodians submit their shares, and the server generates new ones',
    who: 'custodians',
    async done(run) {
      const attempt = getCurrentRotationAttempt(run.events);
      if (attempt === undefined) return false;
      if (attempt.lastCallSent) return true;
      return withActiveNodeChangeDetection(run, async ({ session }) =>
        (await RotationOperation.on(session, plan.purpose)).holds(attempt.nonce),
      );
    },
    run: (run) => requestNewShares(run, plan),
  };
}

export async function requestNewShares(run: CeremonyContext, plan: RotationPlan): Promise<void> {
  const keys = listCustodianPgpKeys(plan);
  const request = {
    shares: plan.shares,
    threshold: plan.threshold,
    pgpKeys: keys.map(({ binaryBase64 }) => binaryBase64),
    backup: true,
  };
  await withStartedRotation(run, plan.purpose, 'rotation', request, async (started) => {
    const outcome = await collectCurrentShares(run, started, getCurrentShareSet(run, 'the old shares'));
    if (outcome.kind !== 'complete' || outcome.made.issued === undefined) return;
    const { shares, fingerprints } = outcome.made.issued;
    const expected = keys.map(({ fingerprint }) => fingerprint.toLowerCase());
    if (shares.length !== keys.length || fingerprints.join() !== expected.join()) {
      throw new QuorateError(
        'server-response',
        `${started.operation.peer} did not encrypt the new shares to the custodians' keys`,
        {
          hint: 'The rotation was cancelled; the old shares are still valid.',
        },
      );
    }
    await saveIssuedShares(run, plan, shares);
  });
}

/** Reads the new shares from the server's backup, if the response that contained them was lost. */
export function createSaveSharesStep(plan: RotationPlan): CeremonyStep {
  return {
    id: 'fetch',
    title: 'save each new share in a separate file, encrypted to its custodian',
    who: 'administrator',
    done: (run) => isIssued(run, plan),
    run: (run) => fetchNewSharesFromRekeyBackup(run, plan),
  };
}

export async function fetchNewSharesFromRekeyBackup(run: CeremonyContext, plan: RotationPlan): Promise<void> {
  if (isIssued(run, plan)) return;
  const attempt = requireRotationAttempt(run);
  return withActiveNodeChangeDetection(run, async (leadership) => {
    const operation = await RotationOperation.on(leadership.session, plan.purpose);
    const backup = await operation.backup();
    if (backup?.nonce !== attempt.nonce) {
      throw new QuorateError('server-response', `${operation.peer} has no backup of this rotation's new shares`, {
        hint: 'Nothing has taken effect, and the old shares are still valid. Cancel the rotation and start a new ceremony.',
      });
    }
    const shares = listCustodianPgpKeys(plan).map(({ name, fingerprint }) => {
      const matches = backup.shares.get(fingerprint.toLowerCase());
      if (matches?.length === 1) return matches[0] ?? '';
      throw new QuorateError('server-response', `the server's backup of the new shares has no share for ${name}`);
    });
    await saveIssuedShares(run, plan, shares);
    await run.record({
      event: 'exception',
      expected: 'the server returns the new shares when the last old share is submitted',
      happened: 'the response was lost',
      decision:
        "the shares were read from the server's encrypted backup, whose nonce shows that it belongs to this rotation",
      by: 'quorate',
    });
  });
}

function isIssued(run: CeremonyContext, plan: RotationPlan): boolean {
  const attempt = getCurrentRotationAttempt(run.events);
  if (attempt === undefined) return false;
  const files = attempt.events.flatMap((event) => (event.event === 'share.issued' ? [event.file] : []));
  return plan.custodians.every(({ name }) => files.includes(issuedFile(attempt, name)));
}

async function saveIssuedShares(run: CeremonyContext, plan: RotationPlan, shares: readonly string[]): Promise<void> {
  const attempt = requireRotationAttempt(run);
  const issued = listCustodianPgpKeys(plan).map(({ name, fingerprint }, index) => ({
    who: name,
    pgp: fingerprint,
    file: issuedFile(attempt, name),
    content: decodeEncryptedShare(shares[index] ?? '', name, SHARES_COMPROMISED_HINT),
  }));
  await writeIssuedShareFiles(run, issued);
}

/** Has every new custodian decrypt their share before the rotation can take effect. */
export function createConfirmShareDecryptionStep(plan: RotationPlan): CeremonyStep {
  return {
    id: 'prove',
    title: `all ${plan.shares} new custodians decrypt their share and report its fingerprint`,
    who: 'custodians',
    done: (run) => {
      const attempt = getCurrentRotationAttempt(run.events);
      return attempt !== undefined && getDecryptionProofs(attempt).size === plan.custodians.length;
    },
    run: (run) => verifyCustodiansCanDecrypt(run, plan),
  };
}

export async function verifyCustodiansCanDecrypt(run: CeremonyContext, plan: RotationPlan): Promise<void> {
  const attempt = requireRotationAttempt(run);
  const issued = plan.custodians.map(({ name, ssh }) => ({
    name,
    ssh: ssh?.fingerprint,
    file: issuedFile(attempt, name),
    single: plan.shares === 1,
    generation: getNextShareGenerationNumber(run),
  }));
  await collectShareDecryptionProofs(run, issued, () => getDecryptionProofs(requireRotationAttempt(run)));
}
