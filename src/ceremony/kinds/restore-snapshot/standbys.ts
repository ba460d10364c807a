import { defined } from '../../../core/defined.ts';
import { isOlderThan } from '../../../vault/flavour.ts';
import type { Peer, SealStatus } from '../../../vault/peer.ts';
import { restartByHand } from '../../by-hand.ts';
import { assertQuorumWithout } from '../../cluster/rolling.ts';
import { type Cluster, type Run, runWith, type Step } from '../../kind.ts';
import { activePeer } from '../../leadership.ts';
import type { HeldShares } from '../../quorum/held-shares.ts';
import { linesOf } from '../../record/events.ts';
import { collectSnapshotShares } from '../../snapshot/shares.ts';
import { bringBack } from '../restart/bring-back.ts';
import { isRestarted, recordStopping } from '../restart/progress.ts';
import { DEFAULT_TIMEOUT_SECONDS } from '../restart/script.ts';
import { type RestorePlan, SENDING } from '../restore/plan.ts';

/**
 * Whether standbys must be restarted after a restore in place. OpenBao's serve reads since 2.5, and go on using the mounts
 * and policies from before the restore (2.7.2): they hand out secrets that the restored policies deny.
 */
export const keepsStaleStandbys = ({ flavour, version }: SealStatus, { peers }: Cluster): boolean =>
  flavour === 'openbao' && !isOlderThan(version, '2.5') && peers.length > 1;

/** Needs no login, because the restore may have replaced it. */
export function standbysStep(plan: RestorePlan, held: HeldShares): Step {
  return {
    id: 'standbys',
    title: "OpenBao's standbys are restarted one at a time, so that they drop their old mounts and policies",
    who: 'administrator, custodians',
    done: () => false,
    async run(run) {
      const { set, roster, opensItself } = await plan.source(run);
      for (;;) {
        const active = await activePeer(run);
        if (!keepsStaleStandbys(await active.sealStatus({ signal: run.signal }), run.cluster)) return;
        const peer = run.cluster.peers.find((one) => one !== active && !isRestarted(run, one) && !wasSealed(run, one));
        if (peer === undefined) return;
        const seal = await peer.sealStatus({ signal: run.signal });
        if (!opensItself && run.remote === undefined)
          await collectSnapshotShares(run, held, set, roster?.threshold ?? seal.threshold);
        await assertQuorumWithout(run, peer);
        if ((await activePeer(run)) === peer) continue;
        const baseline = await recordStopping(run, peer, seal);
        const say = `Restart the server of ${peer.name}, and no other.`;
        await restartByHand(run, peer, say, { command: plan.restartCommand });
        const script = { 'timeout-seconds': DEFAULT_TIMEOUT_SECONDS };
        await bringBack(runWith(run, defined({ roster })), peer, { script, baseline, held });
      }
    },
  };
}

/** This ceremony unseals peers only after the upload, and a peer loads its mounts and policies when it is unsealed. */
function wasSealed({ events }: Run, { name, unsealPath }: Peer): boolean {
  const upload = events.findLastIndex((one) => one.event === 'check' && one.code === SENDING);
  return linesOf(events.slice(upload), 'share.accepted').some(
    ({ peer, request }) => peer === name && request.endsWith(unsealPath),
  );
}
