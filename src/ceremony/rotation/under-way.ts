import { setTimeout as sleep } from 'node:timers/promises';
import { assertFault, type ErrorCode, isQuorateError, QuorateError } from '../../core/errors.ts';
import { apiCall, endpointPath, readPath } from '../../vault/api/commands.ts';
import type { Peer, Session } from '../../vault/peer.ts';
import { knowsNoLeader, refusal } from '../../vault/refusal.ts';
import type { Run } from '../kind.ts';
import { sealOf, surveyCluster } from '../survey.ts';
import { payloadOf } from '../../vault/responses.ts';
import { readStatus } from '../quorum/answers.ts';
import { cancelCommand } from '../quorum/server-operation.ts';
import { failed, type Finding, passed } from '../findings.ts';
import { ledFor, NEW_LEADER, withLogin } from '../leadership.ts';

export const LOOK_TIMEOUT = 5000;
const OWN_ANSWERS = 10_000;
const POLL = 200;
/** ms after which a peer is asked once more where a leader is new. */
const LATER = 500;

/** An operation that a peer holds in its memory. */
export interface UnderWay {
  readonly peer: Peer;
  readonly what: string;
  readonly path: string;
  readonly nonce: string;
  readonly progress: number;
}

export interface Look {
  readonly underWay: readonly UnderWay[];
  /** Peers that could not be asked, and why: what they hold is unknown. */
  readonly unknown: readonly { readonly peer: string; readonly code: ErrorCode; readonly why: string }[];
}

const KINDS = [
  { purpose: 'rotate-root-key', what: 'a root key rotation', command: 'readRotationStatus' },
  { purpose: 'rotate-recovery-key', what: 'a recovery key rotation', command: 'readRotationStatus' },
  { purpose: 'generate-root', what: 'a root token generation', command: 'readRootAttempt' },
] as const;

/** The old paths, which are a second, independent state machine where an OpenBao listener enables them. */
const LEGACY = [{ path: endpointPath('readRekeyStatus'), what: 'a legacy rekey' }] as const;

/**
 * Asks every peer what it holds. Each peer's rotations are its own: one that stepped down keeps them in its memory,
 * and they come alive when it leads again (OpenBao 2.7.2). Changes nothing.
 */
export async function lookForOperations(run: Pick<Run, 'cluster' | 'login' | 'signal'>): Promise<Look> {
  const underWay: UnderWay[] = [];
  const unknown: Look['unknown'][number][] = [];
  const hasNewLeader = await leadsAnew(run.cluster.peers);
  await Promise.all(
    run.cluster.peers.map(async (peer) => {
      // No login is possible there, and none is needed.
      if (peer.namespace === '' && (await sealOf(peer, { signal: run.signal, timeout: LOOK_TIMEOUT }))?.sealed === true)
        return;
      try {
        const look = (): Promise<readonly UnderWay[]> =>
          withSession(run, peer, (session) => held(session, hasNewLeader));
        underWay.push(...(await whileRedirected(look, run.signal)));
      } catch (error) {
        assertFault(error);
        unknown.push({ peer: peer.name, code: error.code, why: error.message });
      }
    }),
  );
  return { underWay: await eachOnce(run, underWay), unknown };
}

const FORWARDING_TIMEOUT_MS = 10_000;

/** Just after an unseal or an election, a standby of Vault can redirect a login that it otherwise forwards (2.0.1). */
export async function whileRedirected<T>(request: () => Promise<T>, signal: AbortSignal): Promise<T> {
  const deadline = Date.now() + FORWARDING_TIMEOUT_MS;
  for (;;) {
    try {
      return await request();
    } catch (error) {
      if (!isQuorateError(error, 'server-redirect') || signal.aborted || Date.now() > deadline) throw error;
      await sleep(POLL);
    }
  }
}

/** Generations of root tokens are passed on to the active peer: every peer tells of the same one, and it counts there. */
async function eachOnce(run: Pick<Run, 'cluster' | 'signal'>, underWay: readonly UnderWay[]): Promise<UnderWay[]> {
  if (underWay.length < 2) return [...underWay];
  const surveys = await surveyCluster(run);
  const leader = surveys.find(({ state }) => state === 'active')?.peer.name;
  const leaderLast = [
    ...underWay.filter(({ peer }) => peer.name !== leader),
    ...underWay.filter(({ peer }) => peer.name === leader),
  ];
  return [...new Map(leaderLast.map((one) => [`${one.what} ${one.nonce}`, one])).values()];
}

/** Whether a peer may have lost the leadership a moment ago. */
async function leadsAnew(peers: readonly Peer[]): Promise<boolean> {
  if (peers.length === 1) return false;
  const age = Math.min(...(await Promise.all(peers.map(ageOf))));
  return age < NEW_LEADER || age === Infinity;
}

/** For how many ms a peer has been leading; Infinity for others. */
async function ageOf(peer: Peer): Promise<number> {
  try {
    const { isSelf, activeTime } = await peer.leader({ timeout: LOOK_TIMEOUT });
    return isSelf ? ledFor(activeTime) : Infinity;
  } catch (error) {
    assertFault(error);
    return Infinity;
  }
}

async function held(session: Session, hasNewLeader: boolean): Promise<readonly UnderWay[]> {
  const { flavour, sealed, initialised } = await session.peer.sealStatus({ timeout: LOOK_TIMEOUT });
  // Nothing outlives the sealing of a peer: it is all in memory. What is under way in a namespace does outlive its
  // sealing, and answers 503 until it is unsealed (OpenBao 2.7.2).
  if (!initialised || (sealed && session.peer.namespace === '')) return [];
  if (flavour !== 'openbao') return ask(session, false);
  const deadline = Date.now() + OWN_ANSWERS;
  // One that led a moment ago says that it answers for itself some hundredths of a second before it does (OpenBao 2.7.2).
  let isSure = !hasNewLeader;
  for (;;) {
    // Before and after: a peer may step down between two questions.
    const before = await answersForItself(session);
    const list = before ? await ask(session, true) : [];
    if (before && (await answersForItself(session))) {
      if (isSure || list.length > 0) return list;
      isSure = true;
      await sleep(LATER);
      continue;
    }
    if (Date.now() > deadline) {
      throw new QuorateError(
        'not-ready',
        `${session.peer.name} forwards requests to the active node, so its own state cannot be read`,
      );
    }
    await sleep(POLL);
  }
}

async function ask(session: Session, legacy: boolean): Promise<readonly UnderWay[]> {
  const { peer } = session;
  const questions: { path: string; what: string; optional: boolean }[] = [];
  for (const { purpose, what, command } of KINDS) {
    questions.push({
      path: readPath(command, { operation: await peer.endpoint(purpose) }),
      what,
      optional: purpose === 'rotate-recovery-key',
    });
  }
  if (legacy) questions.push(...LEGACY.map((one) => ({ ...one, optional: true })));
  const list: UnderWay[] = [];
  for (const { path, what, optional } of questions) {
    const status = await statusOf(session, path, optional);
    if (status?.started !== true) continue;
    const phase = status.verificationNonce === '' ? '' : ' (awaiting verification)';
    list.push({ peer, what: `${what}${phase}`, path, nonce: status.nonce, progress: status.progress });
  }
  return list;
}

/**
 * A peer that has just stepped down passes requests on to the leader for some tenths of a second, and what it holds
 * itself cannot be seen, nor cancelled: until it serves reads, `replication_performance_mode` of its health says
 * `unknown` (OpenBao 2.7.2).
 */
async function answersForItself(session: Session): Promise<boolean> {
  const health = await session.inNamespace('').request(...apiCall('health'), undefined, { timeout: LOOK_TIMEOUT });
  return payloadOf(health)['replication_performance_mode'] !== 'unknown';
}

async function statusOf(
  session: Session,
  path: string,
  optional: boolean,
): Promise<ReturnType<typeof readStatus> | undefined> {
  let reply;
  try {
    const deadline = Date.now() + OWN_ANSWERS;
    for (;;) {
      reply = await session.request('GET', path, undefined, { timeout: LOOK_TIMEOUT });
      // It passes this on, and has not heard yet who leads now.
      if (!knowsNoLeader(reply) || Date.now() > deadline) break;
      await sleep(POLL);
    }
  } catch (error) {
    // A standby of Vault sends on to the active node. It forgets a rekey at step-down; for root tokens see `tellStale`.
    if (isQuorateError(error, 'server-redirect')) return undefined;
    throw error;
  }
  if (reply.status === 200) return readStatus(reply);
  if (optional && [400, 404, 405].includes(reply.status)) return undefined;
  throw refusal(session.peer.name, `GET ${path}`, reply);
}

export const UNDER_WAY = 'under-way';

/** No rotation, rekey or root generation on any peer, as a preflight finds it. Changes nothing. */
export async function underWayFindings(run: Pick<Run, 'cluster' | 'login' | 'signal'>): Promise<Finding[]> {
  const { underWay, unknown } = await lookForOperations(run);
  const busy = underWay.map(({ peer, what, nonce, path }) =>
    failed(
      UNDER_WAY,
      `${peer.name} has ${what} in progress (nonce ${nonce})`,
      `Find out who started it. If it is abandoned, run quorate at a terminal, which offers to cancel it, or cancel it manually: ${cancelCommand(peer, path, nonce)}`,
    ),
  );
  const mute = unknown.map(({ peer, why }) =>
    failed(
      'idle',
      `cannot check ${peer} for key operations in progress: ${why}`,
      'Make sure that the ceremony can log in on every peer. A pending operation on an unchecked peer resumes when that peer becomes active.',
    ),
  );
  if (busy.length + mute.length > 0) return [...busy, ...mute];
  return [passed(UNDER_WAY, 'no key operation is in progress on any peer')];
}

const REPLICATION = 3000;

/** A login on one peer, closed at the end. A token that was made on the leader reaches its standbys a moment later. */
export async function withSession<T>(
  run: Pick<Run, 'login' | 'signal'>,
  peer: Peer,
  work: (session: Session) => Promise<T>,
): Promise<T> {
  return withLogin(run, peer, async (session) => {
    const deadline = Date.now() + REPLICATION;
    for (;;) {
      try {
        return await work(session);
      } catch (error) {
        if (!isQuorateError(error, 'denied') || Date.now() > deadline) throw error;
        await sleep(POLL);
      }
    }
  });
}
