import { setTimeout as sleep } from 'node:timers/promises';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import type { Run, Step } from '../kind.ts';
import { Leadership, START_AGAIN } from '../leadership.ts';
import { surveyCluster } from '../survey.ts';
import { LIVE_SET } from '../record/issued-sets.ts';
import { currentAttempt, type Live, recordNoLiveSet } from './attempt.ts';
import { findLive, type Leading, lostSets } from './find-live.ts';
import { RotationOperation } from './operation.ts';
import { mustBeUnderWay, newShares, type Plan } from './plan.ts';
import { areOpen, openSealed, reopen } from './reopen.ts';
import { presentShares } from '../quorum/share-set.ts';
import { sweep } from './sweep.ts';
import { collectNew } from './collect.ts';
import { note } from '../acts.ts';

const LEADER_WAIT = 600_000;
const POLL = 1000;
const TRIES = 20;
/** A peer that opens and stops as often as this has a partly written root key, and does it again. */
const STOPS = 2;

/** While these last, the cluster is finding itself; everything is looked at again. */
const PASSING = new Set([...START_AGAIN, 'server-error', 'server-response', 'rate-limited', 'token-missing']);

/** What happened is told by the server's 200 alone; without it, by looking, and then it is repaired. */
export function settleStep(plan: Plan): Step {
  return {
    id: 'settle',
    title: 'determine which shares are valid, and repair the cluster if neither set is',
    who: 'administrator, custodians',
    done: (run) => currentAttempt(run.events)?.live !== undefined,
    run: (run) => settle(run, plan),
  };
}

export async function recordLive(run: Run, live: Live, finding: string): Promise<void> {
  await run.record({ event: 'check', code: LIVE_SET, ok: true, finding, facts: { set: live.set, by: live.by } });
}

async function settle(run: Run, plan: Plan): Promise<void> {
  const attempt = mustBeUnderWay(run);
  if (attempt.live !== undefined) return;
  warn(run, attempt.events);
  const live = await repair(run, plan);
  const away = new Set(await sweep(run, { tolerate: true }));
  for (const name of await leftSealed(run, plan, live)) away.add(name);
  for (const peer of away) {
    const text = `${peer} is unavailable, and may need either the old or the new shares. If it accepts neither, remove it from Raft (remove-peer), wipe its data and let it join again.`;
    await note(run, text);
  }
  if (live.set === 'new') {
    run.people.say('  repaired: the NEW shares are valid');
    await recordLive(run, live, `the NEW shares are valid, confirmed by ${live.by}`);
    return;
  }
  // Before it counts as void: what is left of it must not be taken for something that could still be used.
  await withLeader(run, async (leadership) => {
    await (await RotationOperation.on(leadership.session, plan.purpose)).deleteBackup();
  });
  await recordLive(run, live, `the OLD shares are valid, confirmed by ${live.by}; the new shares are invalid`);
  run.people.say('  repaired: the OLD shares are valid, as before the ceremony; the new shares are invalid.');
  throw new QuorateError('ceremony-interrupted', 'the rotation did not take effect: the OLD shares are still valid', {
    hint: 'Nothing is lost. Find the cause, then resume to start the rotation again. The invalid new shares can be destroyed.',
  });
}

/** Those that went down and are up again get the shares that they want, while all who hold some are there. */
async function leftSealed(run: Run, plan: Plan, live: Live): Promise<readonly string[]> {
  if (plan.purpose !== 'rotate-root-key' || plan.namespace !== undefined) return [];
  const sets = [newShares(run, plan), presentShares(run, 'the old shares')];
  await openSealed(run, live.set === 'new' ? sets : sets.reverse());
  const surveys = await surveyCluster(run);
  return surveys.flatMap(({ peer, state }) => (state === 'sealed' ? [peer.name] : []));
}

/**
 * Looks, and repairs what can be repaired, until it is known what the last call has done.
 * @param look undefined where it must begin anew.
 * @param again what is said after a fault that passes, and what the record says.
 */
export async function untilSettled<T>(
  run: Run,
  look: () => Promise<T | undefined>,
  again: { readonly say: string; readonly note: string },
): Promise<T> {
  for (let tries = 1; ; tries += 1) {
    try {
      const found = await look();
      if (found !== undefined) return found;
    } catch (error) {
      if (!isQuorateError(error) || !PASSING.has(error.code) || tries >= TRIES) throw error;
      run.people.say(`  ${error.message}. ${again.say}`);
      await run.record({ event: 'note', text: `determining the outcome: ${error.code}; ${again.note}` });
      await sleep(POLL, undefined, { signal: run.signal });
    }
  }
}

export function warn(run: Run, events: ReturnType<typeof mustBeUnderWay>['events']): void {
  const lost = events.findLast((event) => event.event === 'request' && event.actual['said'] !== undefined);
  const why = lost?.event === 'request' ? String(lost.actual['said']) : 'quorate was interrupted';
  const where = lost?.event === 'request' ? ` on ${lost.peer}` : '';
  run.people.say('');
  run.people.say(`!!  The outcome of the rotation's final request${where} is unknown (${why}).`);
  run.people.say(`!!  Do not restart, seal or upgrade any peer of ${run.cluster.name} until this is resolved.`);
  run.people.say('');
}

/** Says which set is live. Each outcome is recorded as it comes. */
function repair(run: Run, plan: Plan): Promise<Live> {
  const opened = { without: 0 };
  const leading: Leading = (work) => withLeader(run, work, () => openAgain(run, plan, opened));
  let isJustResumed =
    run.cluster.namespace === undefined && run.events.some(({ event }) => event === 'ceremony.resumed');
  const look = async (): Promise<Live> => {
    // After a crash of all peers there is no election to wait for.
    const isAllDown = isJustResumed && !(await areOpen(run, 'one'));
    isJustResumed = false;
    if (isAllDown) await openAgain(run, plan, opened);
    const given = await leading((leadership) => {
      opened.without = 0;
      return giveAgain(run, plan, leadership);
    });
    return given ?? findLive(run, plan, leading);
  };
  return untilSettled(run, look, { say: 'Checking again; nothing was cancelled.', note: 'checking again' });
}

/** Repair 1: where the leader still holds the verification, the new shares given there again settle everything. */
async function giveAgain(run: Run, plan: Plan, leadership: Leadership): Promise<Live | undefined> {
  const operation = await RotationOperation.on(leadership.session, plan.purpose);
  const held = (await operation.holds(mustBeUnderWay(run).nonce)) ? await operation.verification() : undefined;
  if (held === undefined) return undefined;
  const count = `${held.progress} of ${held.threshold}`;
  run.people.say(
    `  ${operation.peer} is active and still has the pending verification (${count}). Nothing was cancelled.`,
  );
  run.people.say(
    `  Submit ${held.threshold} new shares again to complete the rotation on ${operation.peer}, whatever the lost request did.`,
  );
  await run.record({
    event: 'note',
    text: `${operation.peer} still has the pending verification (${count}); nothing was cancelled`,
  });
  const outcome = await collectNew(run, plan.purpose, leadership, newShares(run, plan));
  if (outcome.kind === 'complete') return { set: 'new', by: 'giving the new shares again' };
  const why = outcome.kind === 'open' ? outcome.why : outcome.kind;
  throw new QuorateError('leader-changed', `the new shares were submitted again, without confirmation: ${why}`);
}

/**
 * Whether shares opened a peer, where too few were open to elect a leader. The new ones come first: whoever holds them
 * is there.
 */
async function openAgain(run: Run, plan: Plan, opened: { without: number }): Promise<boolean> {
  if (opened.without >= STOPS && !(await areOpen(run, 'a majority'))) {
    run.people.say(
      '!!  The peers unseal, but stop as soon as they become active: the root key was only partly written.',
    );
    await recordNoLiveSet(run, `the peers of ${run.cluster.name} unseal, but stop as soon as they become active`);
    throw lostSets(run);
  }
  const sets = [newShares(run, plan), presentShares(run, 'the old shares')];
  const outcome = await reopen(run, plan.purpose === 'rotate-root-key' ? sets : [], 'a majority');
  if (outcome === 'refused' && !(await areOpen(run, 'one'))) throw lostSets(run);
  if (outcome === 'opened') opened.without += 1;
  return outcome === 'opened';
}

/**
 * Waits for a leader, as long as people do.
 * @param openAgain called when none leads; true when it has changed that.
 */
export async function withLeader<T>(
  run: Run,
  work: (leadership: Leadership) => Promise<T>,
  openAgain: () => Promise<boolean> = () => Promise.resolve(false),
): Promise<T> {
  const deadline = Date.now() + LEADER_WAIT;
  let told = false;
  for (;;) {
    let leadership: Leadership | undefined;
    try {
      leadership = await Leadership.find(run);
    } catch (error) {
      if (!isQuorateError(error) || !PASSING.has(error.code) || Date.now() > deadline) throw error;
      if (!told) run.people.say('  Waiting for an active node; nothing was cancelled.');
      told = true;
      if (error.code === 'not-ready' && (await openAgain())) continue;
      await sleep(POLL, undefined, { signal: run.signal });
      continue;
    }
    try {
      return await work(leadership);
    } finally {
      leadership.close();
    }
  }
}
