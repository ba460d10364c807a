import { QuorateError } from '../../../core/errors.ts';
import type { Peer } from '../../../vault/peer.ts';
import { restartByHand } from '../../by-hand.ts';
import { assertQuorumWithout, assertSpare, readLeader, STEP_DOWN_TIMEOUT_MS, stepDown } from '../../cluster/rolling.ts';
import { isAccepted, toCheckFields } from '../../findings.ts';
import type { Run } from '../../kind.ts';
import { activePeer, electedPeer, withActive } from '../../leadership.ts';
import { takeLock } from '../../lock-steps.ts';
import { tookLock } from '../../lock.ts';
import { HeldShares } from '../../quorum/held-shares.ts';
import { sealEncrypts } from '../../rotation/seal-encrypts.ts';
import { isOpen, type PeerSurvey, surveyCluster, surveyPeer } from '../../survey.ts';
import { bringBack, findProblem } from './bring-back.ts';
import { isRestarted, readBaseline, recordStopping } from './progress.ts';
import { proveShares } from './prove-shares.ts';
import { isVersion, type RestartScript } from './script.ts';
import { isErrorFinding } from '../../../core/finding.ts';
import { pollUntil } from '../../../core/retry.ts';

const MAX_STEP_DOWNS = 4;
const REQUEST_TIMEOUT_MS = 5000;
const POLL_INTERVAL_MS = 250;

/** One session of a rolling restart. A resumed ceremony is a new session, which proves the shares again. */
export class RollingRestart {
  readonly held = new HeldShares();
  readonly #script: RestartScript;
  #areSharesProved = false;

  constructor(script: RestartScript) {
    this.#script = script;
  }

  /** Lists the peers that are still to be restarted: first the ones that are down, the active node last. */
  async listPending(run: Run): Promise<readonly PeerSurvey[]> {
    const { peers, 'to-version': target } = this.#script;
    const rank = (survey: PeerSurvey): number => {
      if (!isOpen(survey)) return 0;
      if (survey.state === 'active') return 3;
      // The restart that an interrupted session asked for may still be on its way.
      return readBaseline(run, survey.peer) === undefined ? 2 : 1;
    };
    return (await surveyCluster(run, REQUEST_TIMEOUT_MS))
      .filter(({ peer, seal }) => {
        if (isRestarted(run, peer) || peers?.includes(peer.name) === false) return false;
        const isUpgraded = target !== undefined && seal?.sealed === false && isVersion(seal.version, target);
        return !isUpgraded || readBaseline(run, peer) !== undefined;
      })
      .toSorted((one, other) => rank(one) - rank(other));
  }

  /** Restarts pending peers until only the active node is left, or with `includeActive` until none is. */
  async restartPending(run: Run, { includeActive }: { readonly includeActive: boolean }): Promise<void> {
    for (let stepDowns = 0; ;) {
      const [next] = await this.listPending(run);
      if (next === undefined || (next.state === 'active' && !includeActive)) return;
      if (next.state !== 'active' || run.cluster.peers.length === 1) {
        await this.#restart(run, next);
        continue;
      }
      if (stepDowns === MAX_STEP_DOWNS) {
        throw new QuorateError('not-ready', `${next.peer.name} is elected again after each step-down`, {
          hint: "Check the other peers' logs to find out why none takes over. Then resume the ceremony.",
        });
      }
      stepDowns += 1;
      await this.#handOver(run, next.peer);
    }
  }

  /**
   * Proves that a stopped peer can be unsealed again. Shares are proved once. An auto-unseal seal
   * is tried every time, because its key service may fail at any moment.
   */
  async proveUnseal(run: Run): Promise<void> {
    if (this.#areSharesProved) return;
    const seal = await (await activePeer(run)).sealStatus({ signal: run.signal });
    if (seal.recoverySeal) return assertSealEncrypts(run);
    await proveShares(run, this.held, seal.threshold);
    this.#areSharesProved = true;
  }

  async #handOver(run: Run, peer: Peer): Promise<void> {
    await this.#prepareStop(run, peer);
    const hasSuccessor = async (): Promise<boolean> => {
      const others = run.cluster.peers.filter((one) => one !== peer);
      return (await Promise.all(others.map((one) => readLeader(run, one)))).some((one) => one?.isSelf === true);
    };
    await stepDown(run, hasSuccessor, peer);
    const polling = { timeoutMs: STEP_DOWN_TIMEOUT_MS, intervalMs: POLL_INTERVAL_MS, signal: run.signal };
    await run.people.progress(`${peer.name} steps down`, () => pollUntil(hasSuccessor, Boolean, polling));
  }

  async #prepareStop(run: Run, peer: Peer): Promise<void> {
    // Reads the lock as well: another ceremony may have taken it over while this one was interrupted.
    if (!tookLock(run) || run.events.some(({ event }) => event === 'ceremony.resumed')) await takeLock(run);
    await this.proveUnseal(run);
    await run.people.progress(`checking that the cluster keeps its quorum without ${peer.name}`, async () => {
      await assertSpare(run, peer);
      await assertQuorumWithout(run, peer);
    });
  }

  async #restart(run: Run, survey: PeerSurvey): Promise<void> {
    const { peer, seal } = survey;
    const script = this.#script;
    let baseline = readBaseline(run, peer);
    const isRestartedAlready =
      baseline !== undefined &&
      seal !== undefined &&
      findProblem(seal, baseline, script) === undefined &&
      (seal.sealed ? !seal.recoverySeal : seal.version !== baseline.version);
    if (baseline === undefined || !isRestartedAlready) {
      if (isOpen(survey)) {
        await this.#prepareStop(run, peer);
        // The checks take time, in which this peer may have been elected.
        if (run.cluster.peers.length > 1 && (await electedPeer(run)) === peer) return;
      }
      const current = await recordStopping(run, peer, (await surveyPeer(peer, { signal: run.signal })).seal);
      baseline ??= current;
      const upgrade = script['to-version'] === undefined ? '' : `Install version ${script['to-version']}. `;
      const say = `${upgrade}Restart the server of ${peer.name}, and no other.`;
      await restartByHand(run, peer, say, { command: script['restart-command'] });
    }
    await bringBack(run, peer, { script, baseline, held: this.held });
  }
}

async function assertSealEncrypts(run: Run): Promise<void> {
  const finding = await withActive(run, sealEncrypts);
  if (finding.severity === 'note' || isAccepted(run, finding.code)) return;
  await run.record({ event: 'check', ...toCheckFields(finding) });
  if (!isErrorFinding(finding)) return;
  throw new QuorateError('not-ready', finding.message, {
    hint: 'Do not restart any peer: it would stay sealed. Restore access to the HSM or key service, then resume the ceremony.',
  });
}
