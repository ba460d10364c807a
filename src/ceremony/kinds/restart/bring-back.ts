import { setTimeout as sleep } from 'node:timers/promises';
import { QuorateError } from '../../../core/errors.ts';
import type { Peer, SealStatus } from '../../../vault/peer.ts';
import { CATCH_UP_TIMEOUT_MS, waitForReplication } from '../../cluster/rolling.ts';
import type { Run } from '../../kind.ts';
import type { HeldShares } from '../../quorum/held-shares.ts';
import { presentShares } from '../../quorum/share-set.ts';
import { sealOf } from '../../survey.ts';
import { unsealPeers } from '../../unseal/unsealing.ts';
import { type Baseline, recordRestarted } from './progress.ts';
import { isVersion, type RestartScript } from './script.ts';

const REQUEST_TIMEOUT_MS = 5000;
const POLL_INTERVAL_MS = 250;
/** The old process may answer for some seconds after a restart command that does not wait. */
const OLD_PROCESS_GRACE_MS = 10_000;
/** A peer that is sealed again after this many unseals is in a crash loop. */
const MAX_UNSEALS = 3;

type Expectation = Pick<RestartScript, 'to-version' | 'timeout-seconds'>;

interface Problem {
  readonly message: string;
  readonly fix: string;
}

/** Describes how a restarted peer differs from the expected one. Such a peer gets no shares. */
export function findProblem(seal: SealStatus, baseline: Baseline, script: Expectation): Problem | undefined {
  if (!seal.initialised) {
    return {
      message: 'came back without its data',
      fix: 'Do not initialise it. Start it with its data folder, or let it join the cluster as a new peer.',
    };
  }
  if (seal.removed === true) {
    return { message: 'was removed from the Raft cluster', fix: 'Run quorate status to see how it can rejoin.' };
  }
  if (seal.migration || (baseline.seal !== '' && seal.type !== baseline.seal)) {
    return {
      message: 'came back with a different seal in its configuration',
      fix: 'Restore its old seal stanza. To change the seal, use quorate migrate-seal.',
    };
  }
  if (seal.clusterId !== undefined && baseline.clusterId !== '' && seal.clusterId !== baseline.clusterId) {
    return { message: 'came back as a member of another cluster', fix: 'Start it with its own data folder.' };
  }
  const expected = script['to-version'] ?? baseline.version;
  if (expected === '' || isVersion(seal.version, expected)) return undefined;
  return {
    message: `came back with version ${seal.version}, not ${expected}`,
    fix: `To keep this version, run quorate unseal, then a new quorate restart --to-version ${seal.version}. Otherwise install ${expected} on it.`,
  };
}

interface BringBack {
  readonly script: Expectation;
  readonly baseline: Baseline;
  readonly held: HeldShares;
}

/**
 * Waits for a restarted peer, unseals it, and waits until it has caught up with the active node.
 * @throws QuorateError `not-ready`.
 */
export async function bringBack(run: Run, peer: Peer, options: BringBack): Promise<void> {
  const timeoutMs = Math.max(options.script['timeout-seconds'] * 1000, CATCH_UP_TIMEOUT_MS);
  const wait = (): Promise<SealStatus> =>
    run.people.progress(`waiting for ${peer.name}`, () => waitForPeer(run, peer, options));
  let seal = await wait();
  for (let unseals = 0; seal.sealed; unseals += 1) {
    if (unseals === MAX_UNSEALS) throw stop(peer, { message: 'does not stay unsealed', fix: 'Check its log.' });
    await unseal(run, peer, seal, options.held);
    seal = await wait();
  }
  const { index, behind } = await run.people.progress(`waiting until ${peer.name} has caught up`, () =>
    waitForReplication(run, [peer], { timeoutMs }),
  );
  if (behind.length > 0) {
    throw stop(peer, {
      message: 'does not catch up with the active node',
      fix: 'Check its log, and that the active node can reach its cluster port (usually 8201).',
    });
  }
  await recordRestarted(run, peer, seal.version, index);
}

/** Waits until the peer is unsealed, or asks for shares. */
async function waitForPeer(run: Run, peer: Peer, { script, baseline }: BringBack): Promise<SealStatus> {
  const seconds = script['timeout-seconds'];
  const deadline = Date.now() + seconds * 1000;
  let lastWithoutProblem = Date.now();
  for (;;) {
    const seal = await sealOf(peer, { signal: run.signal, timeout: REQUEST_TIMEOUT_MS });
    const problem = seal && findProblem(seal, baseline, script);
    if (problem === undefined) {
      if (seal !== undefined && (!seal.sealed || !seal.recoverySeal)) return seal;
      lastWithoutProblem = Date.now();
    } else if (Date.now() > Math.min(deadline, lastWithoutProblem + OLD_PROCESS_GRACE_MS)) {
      throw stop(peer, problem);
    }
    if (Date.now() > deadline) {
      const state = seal === undefined ? 'is unreachable' : 'has not auto-unsealed';
      const seals =
        baseline.seal === 'shamir' ? '' : ' A server exits or stays sealed if its HSM or key service fails.';
      throw stop(peer, { message: `${state} ${seconds} s after its restart`, fix: `Check its log.${seals}` });
    }
    await sleep(POLL_INTERVAL_MS, undefined, { signal: run.signal });
  }
}

async function unseal(run: Run, peer: Peer, seal: SealStatus, held: HeldShares): Promise<void> {
  const set = presentShares(run, 'the shares');
  if (run.remote === undefined) await held.collect(run, set, seal.threshold);
  const [left] = await unsealPeers(
    run,
    [{ peer, seal }],
    run.remote === undefined ? { set, kept: held.list } : { set },
  );
  // Otherwise the peer went away in the middle, and the caller waits for it again.
  if (left?.cause === undefined) return;
  throw stop(peer, { message: `stays sealed: ${left.why}`, fix: 'Check its log.' });
}

function stop({ name }: Peer, { message, fix }: Problem): QuorateError {
  return new QuorateError('not-ready', `${name} ${message}`.slice(0, 390), {
    hint: `Do not restart any other peer. ${fix} Then resume the ceremony.`,
  });
}
