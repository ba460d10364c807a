import { join } from 'node:path';
import { QuorateError } from '../../core/errors.ts';
import type { Run, Step } from '../kind.ts';
import { onLeader } from '../leadership.ts';
import { proveShares } from '../proving.ts';
import { fileNameOf } from '../script.ts';
import { type Attempt, currentAttempt } from './attempt.ts';
import { collectToday } from './collect.ts';
import { RotationOperation } from './operation.ts';
import { custodianKeys, mustBeUnderWay, newGeneration, type Plan, proofsOf } from './plan.ts';
import { presentShares } from '../quorum/share-set.ts';
import { withOperation } from './with-operation.ts';
import { issuedMessage, placeIssued } from '../issuing.ts';

const SHARES_KNOWN =
  'Nothing has taken effect, and the old shares are still valid. Treat these new shares as compromised.';

/** Where a custodian's new share lies: each attempt has files of its own. */
function issuedFile(attempt: Attempt, name: string): string {
  return join(`issued-${attempt.number}`, `${fileNameOf(name)}.pgp`);
}

/** Today's holders give their shares; what the server then issues is on disk before anything else is done with it. */
export function collectStep(plan: Plan): Step {
  return {
    id: 'collect',
    title: 'the current custodians submit their shares, and the server generates new ones',
    who: 'custodians',
    async done(run) {
      const attempt = currentAttempt(run.events);
      if (attempt === undefined) return false;
      if (attempt.lastCallSent) return true;
      return onLeader(run, async ({ session }) =>
        (await RotationOperation.on(session, plan.purpose)).holds(attempt.nonce),
      );
    },
    run: (run) => collect(run, plan),
  };
}

export async function collect(run: Run, plan: Plan): Promise<void> {
  const keys = custodianKeys(plan);
  const request = {
    shares: plan.shares,
    threshold: plan.threshold,
    pgpKeys: keys.map(({ binaryBase64 }) => binaryBase64),
    backup: true,
  };
  await withOperation(run, plan.purpose, 'rotation', request, async (started) => {
    const outcome = await collectToday(run, started, presentShares(run, 'the old shares'));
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
    await place(run, plan, shares);
  });
}

/** Where the reply with the shares was lost, the server's own copy is read. */
export function fetchStep(plan: Plan): Step {
  return {
    id: 'fetch',
    title: 'save each new share in a separate file, encrypted to its custodian',
    who: 'administrator',
    done: (run) => isIssued(run, plan),
    run: (run) => fetchIssued(run, plan),
  };
}

export async function fetchIssued(run: Run, plan: Plan): Promise<void> {
  if (isIssued(run, plan)) return;
  const attempt = mustBeUnderWay(run);
  return onLeader(run, async (leadership) => {
    const operation = await RotationOperation.on(leadership.session, plan.purpose);
    const backup = await operation.backup();
    if (backup?.nonce !== attempt.nonce) {
      throw new QuorateError('server-response', `${operation.peer} has no backup of this rotation's new shares`, {
        hint: 'Nothing has taken effect, and the old shares are still valid. Cancel the rotation and start a new ceremony.',
      });
    }
    const shares = custodianKeys(plan).map(({ name, fingerprint }) => {
      const list = backup.shares.get(fingerprint.toLowerCase());
      if (list?.length === 1) return list[0] ?? '';
      throw new QuorateError('server-response', `the server's backup of the new shares has no share for ${name}`);
    });
    await place(run, plan, shares);
    await run.record({
      event: 'exception',
      expected: 'the response to the last old share contains the new shares',
      happened: 'the response was lost',
      decision: "the shares were read from the server's encrypted backup, which has this rotation's nonce",
      by: 'quorate',
    });
  });
}

function isIssued(run: Run, plan: Plan): boolean {
  const attempt = currentAttempt(run.events);
  if (attempt === undefined) return false;
  const files = attempt.events.flatMap((event) => (event.event === 'share.issued' ? [event.file] : []));
  return plan.custodians.every(({ name }) => files.includes(issuedFile(attempt, name)));
}

async function place(run: Run, plan: Plan, shares: readonly string[]): Promise<void> {
  const attempt = mustBeUnderWay(run);
  const issued = custodianKeys(plan).map(({ name, fingerprint }, index) => ({
    who: name,
    pgp: fingerprint,
    file: issuedFile(attempt, name),
    content: issuedMessage(shares[index] ?? '', name, SHARES_KNOWN),
  }));
  await placeIssued(run, issued);
}

/** All n custodians read their new share, before the rotation can take effect. */
export function proveStep(plan: Plan): Step {
  return {
    id: 'prove',
    title: `all ${plan.shares} new custodians decrypt their share and report its fingerprint`,
    who: 'custodians',
    done: (run) => {
      const attempt = currentAttempt(run.events);
      return attempt !== undefined && proofsOf(attempt).size === plan.custodians.length;
    },
    run: (run) => prove(run, plan),
  };
}

export async function prove(run: Run, plan: Plan): Promise<void> {
  const attempt = mustBeUnderWay(run);
  const issued = plan.custodians.map(({ name, ssh }) => ({
    name,
    ssh: ssh?.fingerprint,
    file: issuedFile(attempt, name),
    single: plan.shares === 1,
    generation: newGeneration(run),
  }));
  await proveShares(run, issued, () => proofsOf(mustBeUnderWay(run)));
}
