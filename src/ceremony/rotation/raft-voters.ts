import { setTimeout as sleep } from 'node:timers/promises';
import * as v from 'valibot';
import { formatCount } from '../../core/text-layout.ts';
import { apiCall } from '../../vault/api/node-vault-commands.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import { toResponseError } from '../../vault/responses/errors.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { getResponseData } from '../../vault/responses/parse.ts';
import { failedCheck, type PreflightFinding, passedCheck } from '../preflight/findings.ts';

/** Code of the findings of `checkRaftVoters`. */
export const RAFT_VOTERS_CHECK_CODE = 'voters';
const CATCH_UP_TIMEOUT_MS = 10_000;
const MAX_LAST_CONTACT_MS = 10_000;
const POLL_INTERVAL_MS = 500;

const server = v.object({
  name: v.optional(v.string()),
  healthy: v.boolean(),
  status: v.string(),
  last_contact: v.optional(v.string(), '0s'),
  last_index: v.pipe(v.number(), v.integer()),
});

/** The response of `sys/storage/raft/autopilot/state`, which is the same on OpenBao and Vault. */
const autopilot = v.object({
  healthy: v.boolean(),
  failure_tolerance: v.number(),
  leader: v.fallback(v.optional(v.string(), ''), ''),
  servers: v.record(v.string(), server),
});

export type AutopilotState = v.InferOutput<typeof autopilot>;

const LAGGING_PEER_HINT =
  'Start or unseal the peer if necessary, and wait until it has caught up. A lagging peer can miss a rotation.';
const MEMBERSHIP_HINT =
  'Compare quorate.yaml with `operator raft list-peers`: add the missing peers, and delete those that were removed.';

/**
 * Checks that Raft could lose a peer without losing the next writes. Every voter must be healthy, have been contacted
 * within 10 s, and reach the leader's current index within 10 s (healthy followers were seen to lag 2.5 to 5 s). With
 * three or more peers, the failure tolerance must be at least one.
 * @param timeoutMs milliseconds to wait before reporting a problem; use more after restarts.
 * @param index a Raft index that autopilot must show for every peer. Autopilot's own numbers are seconds old.
 */
export async function checkRaftVoters(
  run: Pick<CeremonyContext, 'cluster' | 'signal'>,
  session: PeerSession,
  timeoutMs = CATCH_UP_TIMEOUT_MS,
  index = 0,
): Promise<readonly PreflightFinding[]> {
  const { storageType } = await session.peer.sealStatus({ signal: run.signal });
  if (storageType !== '' && storageType !== 'raft') {
    return [
      passedCheck(RAFT_VOTERS_CHECK_CODE, `storage is ${storageType}: check its health with that backend's tools`),
    ];
  }
  const first = await readAutopilotState(run, session);
  if (!('servers' in first)) return [first];
  const targetIndex = Math.max(index, ...Object.values(first.servers).map((one) => one.last_index));
  const deadline = Date.now() + timeoutMs;
  let state = first;
  let problems = findVoterProblems(state, targetIndex, run.cluster.peers.length);
  while (problems.length > 0 && Date.now() < deadline) {
    await sleep(POLL_INTERVAL_MS, undefined, { signal: run.signal });
    const next = await readAutopilotState(run, session);
    if (!('servers' in next)) return [next];
    state = next;
    problems = findVoterProblems(state, targetIndex, run.cluster.peers.length);
  }
  const count = Object.keys(state.servers).length;
  const fix = count === run.cluster.peers.length ? LAGGING_PEER_HINT : MEMBERSHIP_HINT;
  if (problems.length > 0) return problems.map((finding) => failedCheck(RAFT_VOTERS_CHECK_CODE, finding, fix));
  return [
    passedCheck(
      RAFT_VOTERS_CHECK_CODE,
      `${count} healthy voters, failure tolerance ${state.failure_tolerance}, all at index ${targetIndex}`,
    ),
  ];
}

/** Returns the autopilot state, or a failed check if the state cannot be read. */
export async function readAutopilotState(
  run: Pick<CeremonyContext, 'signal'>,
  session: PeerSession,
): Promise<AutopilotState | PreflightFinding> {
  const [method, path] = apiCall('readAutopilotState');
  const response = await session.inNamespace('').request(method, path, undefined, { signal: run.signal });
  const parsed = v.safeParse(autopilot, getResponseData(response));
  if (response.status === 200 && parsed.success) return parsed.output;
  return failedCheck(
    RAFT_VOTERS_CHECK_CODE,
    `cannot read the Raft autopilot state: ${toResponseError(session.peer.name, `GET ${path}`, response).message}`,
    `Grant the ceremony token read on ${path}.`,
  );
}

/**
 * Describes the problems in an autopilot state.
 * @param targetIndex the index that every peer must have reached.
 * @param peerCount the number of peers in quorate.yaml.
 */
export function findVoterProblems(state: AutopilotState, targetIndex: number, peerCount: number): string[] {
  const servers = Object.entries(state.servers);
  const problems = servers.flatMap(([id, member]) => {
    const name = member.name ?? id;
    if (member.status !== 'leader' && member.status !== 'voter') return [`${name} is not a voter (${member.status})`];
    if (parseGoDurationMs(member.last_contact) > MAX_LAST_CONTACT_MS)
      return [`the last contact with ${name} was ${member.last_contact} ago`];
    const lag = targetIndex - member.last_index;
    if (lag > 0) return [`${name} is ${formatCount(lag, 'entry', 'entries')} behind`];
    return member.healthy ? [] : [`${name} is not healthy`];
  });
  if (servers.length !== peerCount) {
    problems.push(`Raft has ${servers.length} peers, but quorate.yaml lists ${peerCount}`);
  }
  if (servers.length >= 3 && state.failure_tolerance < 1) problems.push('the loss of one peer would stop the cluster');
  return problems;
}

/** Converts a Go duration (`1m2.5s`, `120ms`) to milliseconds. */
function parseGoDurationMs(duration: string): number {
  // Smaller units count as zero.
  const units: Readonly<Record<string, number>> = { h: 3_600_000, m: 60_000, s: 1000, ms: 1 };
  return [...duration.matchAll(/([\d.]+)(h|ms|m|s|us|µs|ns)/g)].reduce(
    (sum, [, count, unit = 's']) => sum + Number(count) * (units[unit] ?? 0),
    0,
  );
}
