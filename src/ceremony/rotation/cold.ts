import { setTimeout as sleep } from 'node:timers/promises';
import { QuorateError } from '../../core/errors.ts';
import type { Peer, SealStatus } from '../../vault/peer.ts';
import type { Run, Step } from '../kind.ts';
import { sealOf, surveyCluster } from '../survey.ts';
import { unsealPeers } from '../unseal/unsealing.ts';
import { waitUntilApplied } from './applied.ts';
import { currentAttempt } from './attempt.ts';
import { shareDrill } from './drill.ts';
import { lostSets } from './find-live.ts';
import { newShares, type Plan } from './plan.ts';
import { openSealed, reopen } from './reopen.ts';
import { presentShares, type ShareSet } from '../quorum/share-set.ts';
import { checksOf } from '../record/events.ts';
import { haveDone } from '../acts.ts';

const SEALED_WITHIN = 60_000;
const POLL = 500;
const ASKS = 5;
const LOOK_TIMEOUT = 5000;
const COLD = 'cold';

/** The proof that counts: a peer that knows nothing but its disk opens with the new shares. */
export function coldStep(plan: Plan): Step {
  const which = plan.cold ?? 'one standby';
  return {
    id: 'cold',
    title: `restart ${which} and unseal it with the new shares`,
    who: 'administrator, custodians',
    done: coldProved,
    run: (run) => coldUnseal(run, plan),
  };
}

/** A restart does not need recovery shares: a drill with them is the proof. */
export function liveStep(plan: Plan): Step {
  return {
    id: 'live',
    title: 'verify the new shares in a drill',
    who: 'custodians',
    done: coldProved,
    async run(run) {
      const { givers } = await shareDrill(run, plan.purpose, newShares(run, plan));
      await recordProof(run, `the server accepted the new shares of ${givers.join(', ')} in a drill`);
    },
  };
}

/** Whether a restarted peer has shown that what is new opens it. */
export function coldProved(run: Run): boolean {
  return checksOf(currentAttempt(run.events)?.events ?? [], COLD).some(({ ok }) => ok);
}

/** Records that proof. */
export function recordProof(run: Run, finding: string): Promise<void> {
  return run.record({ event: 'check', code: COLD, ok: true, finding: finding.slice(0, 390) });
}

/**
 * After a crash of all peers since the last call, what they know is from their disks alone: opened with the new shares
 * and no others, they are the proof.
 * @throws QuorateError `outcome-unknown` when the new shares open none.
 */
export async function reopenWithNew(run: Run, fresh: ShareSet): Promise<void> {
  const crashed = await reopen(run, [fresh]);
  if (crashed === 'refused') throw lostSets(run);
  if (crashed !== 'opened') return;
  await recordProof(run, 'all peers were down, and the peers now unsealed were unsealed with only the new shares');
  run.people.say('  verified by unsealing after a crash: the NEW shares are valid');
}

/**
 * After it took effect, a peer that went down wants the new shares, which no roster outside of this ceremony has yet;
 * when all did, nobody leads before. A peer that opens so knew nothing but its disk.
 */
export async function openWithNew(run: Run, plan: Plan): Promise<void> {
  const fresh = newShares(run, plan);
  await reopenWithNew(run, fresh);
  if (plan.namespace !== undefined) return;
  const opened = await openSealed(run, [fresh, presentShares(run, 'the old shares')]);
  const byNew = [...opened].flatMap(([name, set]) => (set === fresh.name ? [name] : []));
  if (byNew.length === 0 || coldProved(run)) return;
  await recordProof(run, `${byNew.join(', ')} was sealed, then unsealed with only the new shares`);
}

async function coldUnseal(run: Run, plan: Plan): Promise<void> {
  await reopenWithNew(run, newShares(run, plan));
  await waitUntilApplied(run, false);
  if (coldProved(run)) return;
  const peer = await choosePeer(run, plan);
  const seal = await sealedPeer(run, peer);
  const set = newShares(run, plan);
  if (seal.threshold !== plan.threshold || seal.shares !== plan.shares) {
    throw new QuorateError(
      'not-ready',
      `${peer.name} requires ${seal.threshold} of ${seal.shares} shares: it missed the rotation`,
      { hint: 'Unseal it with the old shares, wait until it has caught up, then resume.' },
    );
  }
  const [still] = await unsealPeers(run, [{ peer, seal }], { set });
  if (still !== undefined) {
    throw new QuorateError('not-ready', `${still.peer}: ${still.why}`, {
      hint: 'Resume the ceremony with more shares.',
    });
  }
  await recordProof(run, `${peer.name} was restarted, then unsealed with only the new shares`);
  run.people.say(`  verified by restarting and unsealing ${peer.name}: the NEW shares are valid`);
}

/** The script's peer; else one that is sealed already, by an interruption of this step; else a standby. */
export async function choosePeer(run: Run, plan: Pick<Plan, 'cold'>): Promise<Peer> {
  const surveys = await surveyCluster(run);
  const named = plan.cold === undefined ? undefined : surveys.find(({ peer }) => peer.name === plan.cold);
  const sealed = surveys.find(({ state }) => state === 'sealed');
  const standby = surveys.findLast(({ state }) => state === 'standby');
  const chosen = named ?? sealed ?? standby ?? surveys[0];
  if (chosen === undefined) throw new QuorateError('bug', 'the cluster has no peers');
  return chosen.peer;
}

/** People restart it; quorate sees for itself that it is sealed. */
async function sealedPeer(run: Run, peer: Peer): Promise<SealStatus> {
  for (let asked = 0; asked < ASKS; asked += 1) {
    const seal = await sealOf(peer, { signal: run.signal, timeout: LOOK_TIMEOUT });
    if (seal?.sealed === true) return seal;
    const say = `Restart the server of ${peer.name}, and no other, and leave it sealed.`;
    await haveDone(run, say, { task: { action: 'restart', peer: peer.name } });
    const deadline = Date.now() + SEALED_WITHIN;
    while (Date.now() < deadline) {
      const now = await sealOf(peer, { signal: run.signal, timeout: LOOK_TIMEOUT });
      if (now?.sealed === true && now.initialised) return now;
      // Still open: it was not restarted.
      if (now?.sealed === false && Date.now() > deadline - SEALED_WITHIN + 5000) break;
      await sleep(POLL, undefined, { signal: run.signal });
    }
    run.people.say(`  ${peer.name} is not sealed.`);
  }
  throw new QuorateError('not-ready', `${peer.name} was not restarted`, {
    hint: 'Restart it and resume the ceremony.',
  });
}
