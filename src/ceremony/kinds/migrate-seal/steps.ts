import { setTimeout as sleep } from 'node:timers/promises';
import { defined } from '../../../core/defined.ts';
import { QuorateError } from '../../../core/errors.ts';
import type { Peer } from '../../../vault/peer.ts';
import type { Given } from '../../asking.ts';
import { restartByHand } from '../../by-hand.ts';
import { assertSpare, STEP_DOWN_TIMEOUT_MS, stepDown } from '../../cluster/rolling.ts';
import { isAccepted, toCheckFields } from '../../findings.ts';
import type { Run, Step } from '../../kind.ts';
import { HeldShares } from '../../quorum/held-shares.ts';
import { takeSnapshot } from '../../rotation/snapshot.ts';
import { named } from '../../unseal/target.ts';
import { bringOver, instruction, recordStage, waitUntilOpen } from './bring-over.ts';
import { describeLook, isMigrated, isOver, lookAt, lookAtAll, type Seals, STAGE } from './look.ts';
import { type MigrateSealScript, SHAMIR } from './script.ts';
import { NEW_SEAL, trySeal } from './try-seal.ts';
import { checksOf } from '../../record/events.ts';

const FINAL = 'final';
const ELECTION = 90_000;
/** For so long after a peer has failed another one may still put the keys under the new seal. */
const OTHERS_TRY = 15_000;
const POLL = 500;

/** Whether some server was already told about the new seal: from then on the cluster is this ceremony's. */
export function isUnderWay(run: Pick<Run, 'events'>): boolean {
  return checksOf(run.events, STAGE).length > 0;
}

/** From before anything was changed: the old seal opens the cluster from it. */
export function snapshotStep(script: MigrateSealScript): Step {
  return {
    id: 'snapshot',
    title: 'save a snapshot to a new file, and record its hash',
    who: 'administrator',
    done: (run) => run.events.some(({ event }) => event === 'snapshot') || isUnderWay(run),
    run: (run) => takeSnapshot(run, defined({ snapshot: script.snapshot })),
  };
}

/** The shares that were given for one peer serve the next; they are wiped when the step ends. */
async function keeping<T>(work: (kept: Given[]) => Promise<T>): Promise<T> {
  const held = new HeldShares();
  try {
    return await work(held.list);
  } finally {
    held.wipe();
  }
}

/** Whether the cluster's keys are under the new seal: a peer that has it in its configuration leads, or says so. */
async function areMigrated(run: Run, seals: Seals): Promise<boolean> {
  const looks = await lookAtAll(run);
  return looks.some(({ peer, look }) => isMigrated(run, peer, look, seals));
}

export function standbysStep(script: MigrateSealScript): Step {
  const how = script.from === SHAMIR ? 'the unseal shares' : 'the recovery shares';
  return {
    id: 'standbys',
    title: `configure the new seal on each standby in turn, restart it, and unseal it with ${how}`,
    who: 'administrator, custodians',
    done: async (run) => (await areMigrated(run, script)) || (await nextStandby(run, script)) === undefined,
    run: (run) =>
      keeping(async (kept) => {
        for (;;) {
          // Should the old leader fall meanwhile, one that was brought over leads, and the seal is migrated.
          if (await areMigrated(run, script)) return;
          const peer = await nextStandby(run, script);
          if (peer === undefined) return;
          await assertSpare(run, peer);
          await bringOver(run, peer, { script, phase: 'before', kept });
        }
      }),
  };
}

/** The one that is not over: first what an interruption has left shut, then a standby. Never the leader. */
async function nextStandby(run: Run, seals: Seals): Promise<Peer | undefined> {
  const left = (await lookAtAll(run)).filter(
    ({ peer, look }) => !isOver(run, peer, look, seals) && !(look.kind === 'open' && look.leads),
  );
  return (left.find(({ look }) => look.kind !== 'open') ?? left[0])?.peer;
}

export function stepDownStep(script: MigrateSealScript): Step {
  const { to } = script;
  return {
    id: 'step-down',
    title: 'the active node steps down (a single peer is restarted), which migrates the keys to the new seal',
    who: 'administrator',
    done: (run) => areMigrated(run, script),
    async run(run) {
      const [first, ...others] = run.cluster.peers;
      await assertSealWorks(run, script);
      if (first !== undefined && others.length === 0) {
        await keeping((kept) => bringOver(run, first, { script, phase: 'before', kept }));
      } else if (!(await areMigrated(run, script))) {
        await stepDown(run, () => areMigrated(run, script));
      }
      const deadline = Date.now() + ELECTION;
      let again = Date.now() + STEP_DOWN_TIMEOUT_MS;
      let failedAt: number | undefined;
      for (;;) {
        const looks = await lookAtAll(run);
        const leader = looks.find(({ look }) => look.kind === 'open' && look.leads);
        if (leader !== undefined && isMigrated(run, leader.peer, leader.look, script)) {
          await recordStage(run, leader.peer, leader.look, { state: 'open', to, migration: false });
          return;
        }
        const failed = looks.filter(({ look }) => look.kind === 'failed');
        failedAt = failed.length === 0 ? undefined : (failedAt ?? Date.now());
        // Each that tries it next would seal itself too, until nobody leads.
        if (failedAt !== undefined && Date.now() - failedAt > OTHERS_TRY) throw cannotEncrypt(failed);
        if (Date.now() > deadline) {
          throw new QuorateError(
            'not-ready',
            `no active node has migrated the keys to ${script.from === to ? 'the new seal' : to}`,
            { hint: 'Check quorate status and the server logs, then resume the ceremony.' },
          );
        }
        if (leader !== undefined && others.length > 0 && Date.now() > again) {
          run.people.say(`  ${leader.peer.name} was re-elected with the old seal, and steps down again`);
          await stepDown(run, () => areMigrated(run, script));
          again = Date.now() + STEP_DOWN_TIMEOUT_MS;
        }
        await sleep(POLL, undefined, { signal: run.signal });
      }
    },
  };
}

/** Hours may have passed since the preflight, and the next action puts the keys under the new seal. */
async function assertSealWorks(run: Run, script: MigrateSealScript): Promise<void> {
  if (isAccepted(run, NEW_SEAL)) return;
  for (const { code, ok, finding, mend } of (await trySeal(script, run)).map(toCheckFields)) {
    await run.record({ event: 'check', code, ok, finding, mend });
    if (!ok) throw new QuorateError('not-ready', finding, { hint: `${mend ?? ''} Then resume the ceremony.` });
  }
}

function cannotEncrypt(failed: Awaited<ReturnType<typeof lookAtAll>>): QuorateError {
  const why = failed.map(({ peer, look }) => named(peer.name, describeLook(look))).join('; ');
  return new QuorateError('not-ready', why, {
    hint: "Check the peer's log; for an HSM, also run quorate hsm doctor there. Often the key service is unreachable, or the server lacks a token, permissions or variables. Fix it on every peer, restart only this one, and resume the ceremony.",
  });
}

export function restStep(script: MigrateSealScript): Step {
  return {
    id: 'rest',
    title: 'configure the new seal on the former active node and any remaining peer, and restart them',
    who: 'administrator',
    done: async (run) => (await left(run, script)).length === 0,
    run: (run) =>
      keeping(async (kept) => {
        for (const peer of await left(run, script)) {
          const alone = await bringOver(run, peer, { script, phase: 'after', kept });
          if (alone && script.from !== script.to) await recordFinal(run, peer, script);
        }
      }),
  };
}

/** Where both seals are of one type, an open one that has the old one still is restarted for the proof that follows. */
async function left(run: Run, seals: Seals): Promise<readonly Peer[]> {
  const sameType = seals.from === seals.to;
  return (await lookAtAll(run)).flatMap(({ peer, look }) =>
    (sameType ? look.kind === 'open' : isOver(run, peer, look, seals)) ? [] : [peer],
  );
}

/** The proof: a restart, with nothing of the old seal in the configuration. */
export function finalStep(script: MigrateSealScript): Step {
  const how = script.to === SHAMIR ? 'is unsealed with the unseal shares' : 'auto-unseals';
  const which = script.from === SHAMIR ? 'a peer is restarted and' : 'every peer is restarted without the old seal and';
  return {
    id: 'final',
    title: `${which} ${how}`,
    who: script.to === SHAMIR ? 'administrator, custodians' : 'administrator',
    done: async (run) => (await unproved(run, script)).length === 0,
    run: (run) =>
      keeping(async (kept) => {
        for (const peer of await unproved(run, script)) {
          if ((await lookAt(run, peer)).kind === 'open') {
            await assertSpare(run, peer);
            const task = { action: 'change-seal', peer: peer.name, seals: 'new' } as const;
            await restartByHand(run, peer, instruction(script, 'after', peer.name), { task });
          }
          const bySeal = script.to !== SHAMIR && script.from !== script.to;
          if (bySeal) await waitUntilOpen(run, peer, script.to);
          const alone = bySeal || (await bringOver(run, peer, { script, phase: 'after', kept }));
          // With the old stanza too it was opened by shares, and proves nothing yet: resumed, it comes again.
          if (script.from === script.to && !alone) throw notAlone(peer.name);
          await recordFinal(run, peer, script);
        }
      }),
  };
}

function notAlone(peer: string): QuorateError {
  return new QuorateError('not-ready', `${peer} was restarted with both the old and the new seal stanza`, {
    hint: 'The peer is now migrated. Resume the ceremony to restart it once more, with only the new stanza.',
  });
}

/** Standbys first. Where the old seal never had a stanza, one peer's proof is that of all. */
async function unproved(run: Run, { from }: MigrateSealScript): Promise<readonly Peer[]> {
  const proved = new Set(checksOf(run.events, FINAL).map(({ facts }) => facts?.['peer']));
  if (from === SHAMIR && proved.size > 0) return [];
  const looks = (await lookAtAll(run)).filter(({ peer }) => !proved.has(peer.name));
  const leads = ({ look }: (typeof looks)[number]): number => Number(look.kind === 'open' && look.leads);
  const peers = looks.toSorted((one, other) => leads(one) - leads(other)).map(({ peer }) => peer);
  return from === SHAMIR ? peers.slice(0, 1) : peers;
}

async function recordFinal(run: Run, peer: Peer, { to }: MigrateSealScript): Promise<void> {
  const how = to === SHAMIR ? 'unsealed with the unseal shares' : 'auto-unsealed';
  await run.record({
    event: 'check',
    code: FINAL,
    ok: true,
    finding: `${peer.name} was restarted with only the new seal, and ${how}`,
    facts: { peer: peer.name },
  });
  run.people.say(`  verified by a restart of ${peer.name}: ${how}`);
}
