import { QuorateError } from '../../../core/errors.ts';
import type { Peer, SealStatus } from '../../../vault/peer.ts';
import type { Run, Step } from '../../kind.ts';
import { activePeer, electedPeer } from '../../leadership.ts';
import { lookUntil } from '../../look-until.ts';
import type { Roster } from '../../roster/schema.ts';
import { restartToOpen } from '../../rotation/opens-itself.ts';
import { isOpen, sealOf, surveyPeer } from '../../survey.ts';
import { assertOneCluster } from '../../unseal/identity.ts';
import { unsealPeers } from '../../unseal/unsealing.ts';
import { wantsOf } from '../unseal.ts';
import { restartByHand } from '../../by-hand.ts';
import type { RecoverScript } from './script.ts';
import { chosenPeer, oldRoster, recordRestored, type FailedRotation, failedRotation } from './source.ts';
import { throwawaySize } from './throwaway.ts';
import { checksOf } from '../../record/events.ts';

const OLD_SEAL = 'old-seal';
const LOOK_TIMEOUT = 5000;
const POLL = 500;
const STARTS_WITHIN = 60_000;
const ASKS = 5;

/**
 * Only a restart drops the throwaway key from the peer's memory (OpenBao 2.7.2: its seal status stays until then). Where
 * it then still is the throwaway peer, which the records of earlier versions may hide, `bringBack` is done anew.
 */
export function restartStep(script: RecoverScript, bringBack: readonly Step[]): Step {
  return {
    id: 'restart',
    title: 'the peer is restarted: it opens itself, or is sealed under the old shares',
    who: 'administrator',
    done: (run) => checksOf(run.events, OLD_SEAL).some(({ ok }) => ok),
    async run(run) {
      const peer = chosenPeer(run, script);
      const rotation = await failedRotation(run, script);
      const roster = rotation.opensItself ? undefined : await oldRoster(run, script, rotation);
      const isOld = (): Promise<boolean> =>
        roster === undefined ? opensAsOld(run, peer, rotation) : hasOldSeal(run, peer, roster);
      while (!(await isOld())) {
        const finding = `${peer.name} does not have the snapshot: it was restarted before that was applied`;
        await recordRestored(run, false, finding);
        run.people.say(`  ${finding}. Nothing is lost: it is brought back anew.`);
        for (const step of bringBack) await step.run(run);
      }
      await run.record({
        event: 'check',
        code: OLD_SEAL,
        ok: true,
        finding:
          roster === undefined
            ? `${peer.name} was restarted, and opened itself`
            : `${peer.name} is sealed, and wants as many shares as the roster of generation ${roster.generation} has`,
      });
    },
  };
}

/** Has the peer restarted. @returns false when what opened itself is another cluster than the snapshot's. */
async function opensAsOld(run: Run, peer: Peer, { clusterId }: FailedRotation): Promise<boolean> {
  const alone = { cluster: { name: run.cluster.name, peers: [peer] }, signal: run.signal };
  // It seals itself for some seconds when it takes the snapshot, which must not pass for the restart.
  await electedPeer(alone);
  await restartToOpen(run, peer);
  await activePeer(alone);
  const seal = await peer.sealStatus({ signal: run.signal });
  return clusterId === undefined || seal.clusterId === undefined || seal.clusterId === clusterId;
}

/**
 * Has the peer restarted where it was not yet. @returns false when it then has the throwaway seal.
 * @throws QuorateError `not-ready` when it has neither.
 */
async function hasOldSeal(run: Run, peer: Peer, roster: Roster): Promise<boolean> {
  let why = await whyNotOldSeal(run, peer, roster);
  for (let asked = 0; asked < ASKS; asked += 1) {
    if (why === undefined) return true;
    if (asked > 0) run.people.say(`  ${why}.`);
    const say = `Restart the server of ${peer.name}, and no other, and leave it sealed.`;
    await restartByHand(run, peer, say, { isBack: async () => (await whyNotOldSeal(run, peer, roster)) === undefined });
    const seal = await answersWithin(run, peer);
    const size = throwawaySize(roster);
    if (seal?.sealed === true && seal.initialised && seal.shares === size && seal.threshold === size) return false;
    why = await whyNotOldSeal(run, peer, roster);
  }
  throw new QuorateError('not-ready', why ?? 'the peer is not as it was', { hint: 'Do it and resume the ceremony.' });
}

/** What it says of its seal as soon as it is there again. */
function answersWithin({ signal }: Run, peer: Peer): Promise<SealStatus | undefined> {
  const look = (): Promise<SealStatus | undefined> => sealOf(peer, { signal, timeout: LOOK_TIMEOUT });
  return lookUntil(look, (seal) => seal !== undefined, { within: STARTS_WITHIN, every: POLL, signal });
}

async function whyNotOldSeal(run: Run, peer: Peer, roster: Roster): Promise<string | undefined> {
  const seal = await sealOf(peer, { signal: run.signal, timeout: LOOK_TIMEOUT });
  if (seal === undefined) return `${peer.name} does not answer`;
  if (!seal.initialised) return `${peer.name} is not initialised: it was started with another data folder`;
  if (!seal.sealed) return `${peer.name} is not sealed: it was not restarted`;
  const odd = wantsOf([{ peer, seal }], roster, { unlistedShare: false })(seal);
  return odd === undefined ? undefined : `${peer.name} ${odd}`;
}

/** The old shares, each compared with the roster before it is sent. */
export function unsealStep(script: RecoverScript): Step {
  return {
    id: 'unseal',
    title: 'where shares open the peer, custodians give their old ones, checked by the roster',
    who: 'custodians',
    done: async (run) => isOpen(await surveyPeer(chosenPeer(run, script), { signal: run.signal })),
    async run(run) {
      const peer = chosenPeer(run, script);
      const rotation = await failedRotation(run, script);
      if (rotation.opensItself) return;
      const roster = await oldRoster(run, script, rotation);
      const seal = await peer.sealStatus({ signal: run.signal });
      if (!seal.sealed) return;
      const [still] = await unsealPeers(run, [{ peer, seal }], { set: { name: 'the old shares', roster } });
      if (still === undefined) return;
      throw new QuorateError('not-ready', `${still.peer}: ${still.why}`, {
        hint: 'Resume the ceremony with more of the old shares.',
      });
    },
  };
}

/** It is the cluster that was lost, and not another that these shares happen to open. */
export function identityStep(script: RecoverScript): Step {
  return {
    id: 'identity',
    title: "the peer shows the old cluster's id",
    who: 'administrator',
    // Asked anew in each session: it costs one look.
    done: () => false,
    async run(run) {
      const rotation = await failedRotation(run, script);
      const roster = rotation.opensItself ? run.roster : await oldRoster(run, script, rotation);
      await assertOneCluster(run, [chosenPeer(run, script)], roster?.['cluster-id'] ?? rotation.clusterId);
    },
  };
}
