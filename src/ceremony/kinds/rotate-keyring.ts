import * as v from 'valibot';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { apiCall, writePath } from '../../vault/api/node-vault-commands.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import type { CeremonyKind, CeremonyContext, CeremonyStep } from '../engine/ceremony-kind.ts';
import { type ActiveNodeSession, withActiveNodeChangeDetection } from '../../ceremony-protocol/cluster/active-node.ts';
import { withLockReleaseOnError, acquireLockStep, releaseLockStep } from '../cluster/ceremony-lock-steps.ts';
import {
  checkClockSkew,
  runAuthenticatedChecks,
  checkPeersReachable,
  checkSameVersion,
} from '../preflight/common-checks.ts';
import { getResponseData } from '../../vault/responses/parse.ts';
import { findRecordedChecks } from '../../record/events.ts';
import { COMMON_CEREMONY_SCRIPT_FIELDS, validateParticipants } from '../../ceremony-protocol/scripts/common-fields.ts';
import { type PreflightFinding, passedCheck } from '../preflight/findings.ts';
import { fetchClusterStatus } from '../../ceremony-protocol/cluster/peer-status.ts';
import { pollUntil } from '../../core/retry.ts';

const rotateKeyringScript = v.strictObject({ ceremony: v.literal('rotate-keyring'), ...COMMON_CEREMONY_SCRIPT_FIELDS });

type RotateKeyringScript = v.InferOutput<typeof rotateKeyringScript>;

const KEYRING_BEFORE_CHECK = 'keyring-before';
const KEYRING_AFTER_CHECK = 'keyring-after';
/** Time allowed for the new term to appear after a rotation's response was lost. */
const NEW_TERM_TIMEOUT_MS = 3000;
const POLL_INTERVAL_MS = 250;

/**
 * Adds a keyring term, so that new writes are encrypted with a new key. Existing data stays readable under its old
 * term, and no share changes.
 */
export const rotateKeyringCeremony: CeremonyKind<RotateKeyringScript> = {
  name: 'rotate-keyring',
  schema: rotateKeyringScript,

  faults: (script) => validateParticipants(script),

  async preflight(_script, run) {
    const statuses = await fetchClusterStatus(run);
    return [
      ...checkPeersReachable(statuses),
      ...checkSameVersion(statuses),
      ...checkClockSkew(statuses, run.policy),
      ...(await runAuthenticatedChecks(run, statuses, describeKeyring)),
    ];
  },

  steps: () => [acquireLockStep, withLockReleaseOnError(rotateStep()), releaseLockStep],
};

function rotateStep(): CeremonyStep {
  return {
    id: 'rotate',
    title: 'rotate the encryption key once, which adds a keyring term',
    who: 'administrator',
    async done(run) {
      const previousTerm = readRecordedTerm(run);
      if (previousTerm === undefined) return false;
      return withActiveNodeChangeDetection(run, async ({ session }) => {
        const { term } = await readTerm(session);
        if (term > previousTerm) await recordNewTerm(run, previousTerm, term);
        return term > previousTerm;
      });
    },
    run: (run) => withActiveNodeChangeDetection(run, (leadership) => rotate(run, leadership)),
  };
}

async function rotate(run: CeremonyContext, leadership: ActiveNodeSession): Promise<void> {
  const { session } = leadership;
  for (const { message } of await describeKeyring(session)) run.people.say(message);
  const current = await readTerm(session);
  // An earlier session may already have sent the request, so compare with the term that it recorded.
  const previousTerm = readRecordedTerm(run) ?? current.term;
  if (readRecordedTerm(run) === undefined) {
    await run.record({
      event: 'check',
      code: KEYRING_BEFORE_CHECK,
      ok: true,
      finding: `the keyring is at term ${current.term}`,
      facts: { term: current.term, installed: current.installed },
    });
  }
  const path = writePath('rotateKey', { operation: await session.peer.endpoint('rotate-keyring') });
  for (const isRetry of [false, true]) {
    await leadership.check(run);
    const outcome = await sendRotation(session, path);
    const { term } = await pollUntil(
      () => readTerm(session),
      (latest) => latest.term > previousTerm,
      { timeoutMs: outcome === 'done' ? 0 : NEW_TERM_TIMEOUT_MS, intervalMs: POLL_INTERVAL_MS, signal: run.signal },
    );
    if (term > previousTerm) {
      const status = outcome === 'done' ? 204 : 0;
      await run.record({ event: 'write', peer: session.peer.name, request: `POST ${path}`, fields: [], status });
      await recordNewTerm(run, previousTerm, term);
      return;
    }
    // Retry once if the connection failed and the term is unchanged. A request that timed out may still be in flight.
    if (isRetry || outcome !== 'broken off') break;
  }
  throw new QuorateError('outcome-unknown', `the keyring is still at term ${previousTerm}`, {
    hint: 'Resume the ceremony: it checks the keyring term first, and rotates only if the term has not increased.',
  });
}

/**
 * Sends the rotation request.
 * @throws QuorateError `denied`, `server-error` if the server refuses it.
 */
async function sendRotation(session: PeerSession, path: string): Promise<'done' | 'broken off' | 'timed out'> {
  try {
    const response = await session.request('POST', path, {});
    if (response.status === 200 || response.status === 204) return 'done';
    if (response.status === 403) {
      throw new QuorateError('denied', 'the token is not permitted to rotate the keyring', {
        hint: `Grant update and sudo on ${path} in the token's policy.`,
      });
    }
    // A 500 can mean that the audit device failed after the rotation (OpenBao 2.7.2).
    if (response.status === 500) return 'timed out';
    throw new QuorateError('server-error', `POST ${path} failed with status ${response.status}`);
  } catch (error) {
    if (isQuorateError(error, 'server-unreachable')) return 'broken off';
    if (isQuorateError(error, 'server-timeout')) return 'timed out';
    throw error;
  }
}

async function recordNewTerm(run: CeremonyContext, before: number, term: number): Promise<void> {
  if (findRecordedChecks(run.events, KEYRING_AFTER_CHECK).length > 0) return;
  const finding = `the keyring went from term ${before} to term ${term}`;
  run.people.say(finding);
  await run.record({ event: 'check', code: KEYRING_AFTER_CHECK, ok: true, finding, facts: { before, term } });
  if (term === before + 1) return;
  await run.record({
    event: 'exception',
    expected: `term ${before + 1}`,
    happened: `term ${term}: another client or automatic rotation also rotated the keyring`,
    decision: 'no action needed; an extra keyring rotation is harmless',
    by: 'quorate',
  });
}

/** Describes the current term and the automatic rotation settings. */
async function describeKeyring(session: PeerSession): Promise<readonly PreflightFinding[]> {
  const { term, installed, encryptions } = await readTerm(session);
  const operation = await session.peer.endpoint('rotate-keyring');
  const [method, path] = apiCall('readKeyringRotationConfig', { operation });
  const response = await session.request(method, path);
  const { enabled, interval, max_operations: operations } = getResponseData(response);
  const automatic =
    response.status !== 200
      ? `cannot read the automatic rotation settings (${path}: ${response.status})`
      : enabled === true
        ? `automatic rotation: on, after ${formatScalar(operations)} operations or an interval of ${formatScalar(interval)} s (0: no interval)`
        : 'automatic rotation: off';
  return [
    passedCheck('keyring', `keyring term ${term}, installed ${installed}, about ${encryptions} encryptions so far`),
    passedCheck('keyring-policy', automatic),
  ];
}

interface Term {
  readonly term: number;
  readonly installed: string;
  readonly encryptions: number;
}

/** Reads `sys/key-status`. Call it on the leader: a standby may not have the newest term yet. */
async function readTerm(session: PeerSession): Promise<Term> {
  const response = await session.request(...apiCall('readKeyStatus'));
  if (response.status === 403) {
    throw new QuorateError('denied', 'the token is not permitted to read sys/key-status', {
      hint: "Grant read on sys/key-status in the token's policy: the key term is needed to verify the rotation.",
    });
  }
  const { term, install_time: installed, encryptions } = getResponseData(response);
  if (response.status !== 200 || typeof term !== 'number') {
    throw new QuorateError('server-response', `sys/key-status returned status ${response.status} and no key term`);
  }
  return {
    term,
    installed: typeof installed === 'string' ? installed : 'unknown',
    encryptions: typeof encryptions === 'number' ? encryptions : 0,
  };
}

function readRecordedTerm(run: CeremonyContext): number | undefined {
  const term = findRecordedChecks(run.events, KEYRING_BEFORE_CHECK)[0]?.facts?.['term'];
  return typeof term === 'number' ? term : undefined;
}

function formatScalar(value: unknown): string {
  return typeof value === 'number' || typeof value === 'string' ? String(value) : 'unknown';
}
