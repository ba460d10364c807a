import { join } from 'node:path';
import { isQuorateError, QuorateError } from '../../../core/errors.ts';
import { readSecretFile } from '../../../core/files/files.ts';
import { isAccepted } from '../../findings.ts';
import { type Run, runWith, type Step } from '../../kind.ts';
import { describeState, isOpen, type PeerSurvey, surveyCluster } from '../../survey.ts';
import { assertOneCluster } from '../../unseal/identity.ts';
import { takersOf, waitForFollowers } from '../../unseal/takers.ts';
import { unsealPeers } from '../../unseal/unsealing.ts';
import { JOIN_TIMEOUT } from '../../unseal/waiting.ts';
import { shareFile } from './initialise.ts';
import { whileJoiningPods } from './join-pods.ts';
import { rosterOfProofs } from './roster.ts';
import type { InitScript } from './script.ts';
import { pollUntil } from '../../../core/retry.ts';

/** The shares that were issued open the cluster, on every peer. */
export function unsealStep(script: InitScript): Step {
  return {
    id: 'unseal',
    title:
      script.namespace === undefined
        ? `${script.threshold} custodians unseal all peers, which must report the same cluster id`
        : `${script.threshold} custodians unseal the namespace on the active node; the standbys follow`,
    who: 'custodians',
    async done(run) {
      const surveys = await surveyCluster(run);
      if (!surveys.every(isOpen)) return false;
      // All open is not enough: a ceremony that stopped because they are of two clusters must stop again.
      await assertOneCluster(run, run.cluster.peers);
      return true;
    },
    async run(run) {
      await whileJoiningPods(run, () => unsealAll(run, script));
      await assertPodsOpen(run);
      await assertOneCluster(run, run.cluster.peers);
    },
  };
}

async function unsealAll(run: Run, script: InitScript): Promise<void> {
  const surveys = await surveyCluster(run);
  const [first] = surveys;
  if (first?.seal !== undefined && first.seal.type !== 'shamir') {
    await waitForAutoUnseal(run);
    return;
  }
  refuseOtherNumbers(script, surveys);
  const { sealed } = await takersOf(run, surveys, { joining: true });
  const left = await unsealPeers(
    script['insecure-plain-shares'] ? withPlainShares(run, script) : withIssuedShares(run, script),
    sealed,
    { set: { name: 'the shares', roster: rosterOfProofs(script, run, false) }, hold: true },
  ).catch(async (error: unknown) => {
    if (isQuorateError(error, 'shares-wrong')) await refuseApart(run);
    throw error;
  });
  if (left.length > 0) await refuseApart(run);
  const behind = left.length > 0 ? left : await waitForFollowers(run, JOIN_TIMEOUT);
  if (behind.length > 0) throw stillSealed(behind);
}

/** A pod that restarts after the preflight must not be left out unnoticed. */
async function assertPodsOpen(run: Run): Promise<void> {
  if (isAccepted(run, 'reachable') || run.cluster.peers.every(({ settings }) => settings.pod === undefined)) return;
  const closed = (await surveyCluster(run)).filter((one) => !isOpen(one));
  if (closed.length > 0) throw stillSealed(closed.map((one) => ({ peer: one.peer.name, why: describeState(one) })));
}

/** Custodians are asked by name, and their issued files lie beside the record. */
function withIssuedShares(run: Run, script: InitScript): Run {
  const holders = script.custodians.map(({ name }) => name);
  const issued = new Map(holders.map((name) => [name, join(run.folder, shareFile(script, name))]));
  const nextShare: Run['people']['nextShare'] = (request) => run.people.nextShare({ ...request, holders, issued });
  return runWith(run, { people: { nextShare } });
}

/** In a lab's init the shares lie in clear beside the record: nobody needs to copy them. */
function withPlainShares(run: Run, script: InitScript): Run {
  const files = script.custodians.map(({ name }) => ({ name, file: join(run.folder, shareFile(script, name)) }));
  const nextShare: Run['people']['nextShare'] = async (request) => {
    const next = files.shift();
    if (next === undefined) return run.people.nextShare(request);
    return { text: await readSecretFile(next.file), who: next.name };
  };
  return runWith(run, { people: { nextShare } });
}

/** A peer that wants other numbers of shares cannot be of this cluster, and would only take in shares that are not its own. */
function refuseOtherNumbers(script: InitScript, surveys: readonly PeerSurvey[]): void {
  const other = surveys.filter(
    ({ state, seal }) => state === 'sealed' && (seal?.shares !== script.shares || seal.threshold !== script.threshold),
  );
  if (other.length === 0) return;
  const names = other.map(({ peer }) => peer.name).join(', ');
  const numbers = `${script.threshold} of ${script.shares}`;
  throw new QuorateError(
    'cluster-mismatch',
    `${names} expects a different number of shares than the ${numbers} that this init created`,
    { hint: apartHint(names) },
  );
}

function apartHint(names: string): string {
  return `It was initialised separately: stop ${names}, wipe its storage, start it so that it joins, and resume.`;
}

/** The shares of this init open the peer that made them. One that they do not open was initialised by somebody else. */
async function refuseApart(run: Run): Promise<void> {
  const surveys = await surveyCluster(run);
  const [first] = surveys;
  if (first === undefined || !isOpen(first)) return;
  const wrong = new Set(
    run.events.flatMap((one) => (one.event === 'share.refused' && one.reason === 'shares-wrong' ? [one.peer] : [])),
  );
  const apart = surveys.filter(({ peer, state }) => state === 'sealed' && wrong.has(peer.name));
  if (apart.length === 0) return;
  const names = apart.map(({ peer }) => peer.name).join(', ');
  throw new QuorateError(
    'cluster-mismatch',
    `the shares of this init unseal ${first.peer.name} (cluster ${first.seal?.clusterId ?? 'unknown'}) but not ${names}`,
    { hint: apartHint(names) },
  );
}

async function waitForAutoUnseal(run: Run): Promise<void> {
  const polling = { timeoutMs: JOIN_TIMEOUT, intervalMs: 500, signal: run.signal };
  const surveys = await run.people.progress('waiting for the peers to auto-unseal', () =>
    pollUntil(
      () => surveyCluster(run),
      (found) => found.every(isOpen),
      polling,
    ),
  );
  const waiting = surveys.filter((one) => !isOpen(one));
  if (waiting.length === 0) return;
  throw stillSealed(waiting.map((survey) => ({ peer: survey.peer.name, why: describeState(survey) })));
}

function stillSealed(left: readonly { readonly peer: string; readonly why: string }[]): QuorateError {
  return new QuorateError('not-ready', left.map(({ peer, why }) => `${peer}: ${why}`).join('; '), {
    hint: "Fix the peer's problem, then resume the ceremony.",
  });
}
