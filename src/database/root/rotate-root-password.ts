import { randomBytes } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import type { DatabaseConnector, DatabaseAddress } from '../drivers/driver-interface.ts';
import { isQuorateError, isNoResponseError, QuorateError } from '../../core/errors.ts';
import { formatCount } from '../../core/text-layout.ts';
import { Secret } from '../../core/secret.ts';
import type { VaultRequestOptions } from '../../vault/cluster/peer.ts';
import { type VaultSession, databaseEngineError } from '../vault-session.ts';
import {
  type DatabaseConnectionConfig,
  resetDatabaseConnection,
  readDatabaseConnection,
  connectionResetPath,
  type ConnectionResetResult,
} from '../connection.ts';
import { testDatabaseLogin } from '../verify-user-revoked.ts';
import { issueDatabaseCredential, revokeDatabaseLease } from '../lease.ts';
import type { DatabaseAccountSession, SecondDatabaseAdmin } from './second-database-admin.ts';
import { pollUntil } from '../../core/retry.ts';

interface RotateRequest {
  readonly session: VaultSession;
  readonly connection: DatabaseConnectionConfig;
  /** The role whose credential is issued and revoked to verify the password. */
  readonly role: string;
  readonly second: SecondDatabaseAdmin;
  /** The current password, if the user supplied it. */
  readonly old:
    | { readonly databases: DatabaseConnector; readonly target: DatabaseAddress; readonly password: Secret }
    | undefined;
  /** Whether to rotate despite other clients' sessions. Their next login will fail. */
  readonly acceptSessions: boolean;
  /** Asks for confirmation just before the rotation. Throws to cancel it. */
  readonly agree: () => Promise<void>;
  /** Asks for confirmation before the second administrator sets a password. Throws to cancel the repair. */
  readonly agreeRepair: () => Promise<void>;
  readonly say: (text: string) => void;
  readonly signal: AbortSignal;
  /** The time to wait for a database or a Vault server that becomes unreachable during the rotation. */
  readonly timeoutMs: number;
}

/** The outcome of a rotation, and its verification. It contains no secrets. */
export interface RootRotationResult {
  readonly connection: string;
  readonly account: string;
  /** `repaired`: the database rejected Vault's password, and the second administrator set a new one. */
  readonly outcome: 'rotated' | 'repaired';
  readonly proof: {
    /** Vault has logged in again, and has issued and revoked a credential. */
    readonly server: 'logs-in';
    /** `refused-before`: the supplied old password was already invalid before the rotation. */
    readonly oldPassword: 'refused' | 'refused-before' | 'not-given';
  };
}

const POLL_INTERVAL_MS = 500;
/** The time that Vault may take to close its previous sessions. */
const SESSION_CLOSE_WAIT_MS = 1_500;
const REQUEST_TIMEOUT_MS = 30_000;
/** The time that a standby may take to catch up with the active node. */
const REPLICATION_WAIT_MS = 3_000;

/**
 * Gives the connection's account a password that only Vault knows, and verifies it. If Vault has lost the password, at
 * COMMIT or in an earlier killed run, the second administrator sets a new one, which is sent only to Vault. If this is
 * killed at any point, the next run determines the state and continues.
 * @throws QuorateError `database-account-unfit`, `preflight-failed` (another client uses the account),
 * `database-unreachable`; `database-password-lost` if the repair is not confirmed; `outcome-unknown` if the outcome
 * could not be determined in time (run it again); as `issueDatabaseCredential`.
 */
export async function rotateDatabaseRootPassword(request: RotateRequest): Promise<RootRotationResult> {
  const { session, connection, second, say, signal } = request;
  await second.check();
  const sessionsBefore = await second.sessions();
  if ((await testVaultLogin(request, { signal })) === 'refused') {
    say(
      `The database rejects the server's stored password for ${connection.username}: the current password was lost before this run.`,
    );
    return repair(request, 'refused-before');
  }
  // Each peer has its own database sessions (OpenBao 2.7.2).
  await session.atOthers('POST', connectionResetPath(connection), {}, { signal, timeout: REQUEST_TIMEOUT_MS });
  await assertNoOtherSessions(request, sessionsBefore);
  await verifyVaultCanIssue(request);
  const oldPasswordBefore = await testOldPassword(request);
  if (oldPasswordBefore === 'unknown') {
    throw new QuorateError('database-unreachable', 'could not check whether the old password works');
  }
  if (oldPasswordBefore === 'refused')
    say('The old password you gave is not the current password: the database rejects it.');
  await request.agree();
  const rotationError = await requestRotation(request);
  return determineOutcome(request, rotationError, oldPasswordBefore === 'accepted');
}

/**
 * Requests the rotation. Returns undefined on success, or else the error, in which case the rotation may still have
 * happened.
 */
async function requestRotation({ session, connection, signal }: RotateRequest): Promise<QuorateError | undefined> {
  const path = `${connection.mount}/rotate-root/${connection.name}`;
  const options = { signal, repeatable: false, timeout: REQUEST_TIMEOUT_MS };
  try {
    const response = await session.request('POST', path, {}, options);
    if (response.status < 300) return undefined;
    if (response.status < 500) throw databaseEngineError(`POST ${path}`, response, ADMIN_POLICY_HINT);
    return databaseEngineError(`POST ${path}`, response);
  } catch (error) {
    if (isNoResponseError(error)) return error as QuorateError;
    throw error;
  }
}

const ADMIN_POLICY_HINT =
  'Use a token that has the admin policy (its name ends in -admin) created by quorate db setup.';

/** Determines which password is valid, regardless of Vault's response to the rotation. */
async function determineOutcome(
  request: RotateRequest,
  rotationError: QuorateError | undefined,
  wasOldPasswordValid: boolean,
): Promise<RootRotationResult> {
  const { say } = request;
  if (rotationError !== undefined)
    say(`The rotation failed: ${rotationError.message}. Checking which password works ...`);
  if ((await waitForLogin(request)) === 'refused') {
    say('The database has a new password, but the Vault server did not store it.');
    return repair(request, wasOldPasswordValid ? 'refused' : 'refused-before');
  }
  const oldPasswordResult = await testOldPassword(request);
  if (oldPasswordResult === 'accepted') {
    const cause = rotationError === undefined ? 'the server reported success' : rotationError.message;
    throw new QuorateError('server-error', `the password was not rotated, the old one still works: ${cause}`, {
      hint: 'Nothing has changed. Fix the cause, then run the command again.',
    });
  }
  // Vault can log in, but without a previously valid old password to test, it is unknown which password it uses.
  if (rotationError !== undefined && !(wasOldPasswordValid && oldPasswordResult === 'refused')) {
    throw new QuorateError(
      'outcome-unknown',
      `it is not known whether the password was rotated: ${rotationError.message}`,
      {
        hint: 'Vault can still log in to the database. Run the command again: a second rotation is safe.',
      },
    );
  }
  return finish(request, 'rotated', wasOldPasswordValid);
}

async function repair(
  request: RotateRequest,
  oldPasswordResult: 'refused' | 'refused-before',
): Promise<RootRotationResult> {
  const { session, connection, second, say, signal } = request;
  await request.agreeRepair();
  const password = generatePassword();
  try {
    await second.setPassword(password);
    say(`${connection.username} has a new password. Sending it to the server ...`);
    await storePasswordInVault(request, password);
  } finally {
    password.wipe();
  }
  if ((await waitForLogin(request)) === 'refused') {
    throw new QuorateError('outcome-unknown', 'the Vault server cannot log in to the database with the new password', {
      hint: "Check that --target is the connection's database, then run the command again: it first checks which password works.",
    });
  }
  const { settings } = await readDatabaseConnection(session, connection.mount, connection.name, { signal });
  if (!isDeepStrictEqual(settings, connection.settings)) {
    throw new QuorateError(
      'server-response',
      "the database connection's settings in Vault changed during the password rotation",
      {
        hint: 'Check for a concurrent change: quorate db setup FILE --check shows the differences.',
      },
    );
  }
  return finish(request, 'repaired', oldPasswordResult === 'refused');
}

/**
 * Generates a password of letters and digits, which is safe in every engine's statements and in every connection URL.
 */
function generatePassword(): Secret {
  const bytes = randomBytes(30);
  try {
    return Secret.fromText(`Q${bytes.toString('hex')}z`);
  } finally {
    bytes.fill(0);
  }
}

/** Stores the password in Vault's connection. A lost response is harmless: the next login shows the outcome. */
async function storePasswordInVault({ session, connection }: RotateRequest, password: Secret): Promise<void> {
  const path = `${connection.mount}/config/${connection.name}`;
  const body = { password, verify_connection: true };
  // Not cancellable: the database already has the password, and it is lost unless Vault stores it.
  const options = { timeout: REQUEST_TIMEOUT_MS, repeatable: true };
  const response = await session.request('POST', path, body, options).catch((error: unknown) => {
    if (isNoResponseError(error)) return undefined;
    throw error;
  });
  if (response !== undefined && response.status >= 400 && response.status < 500) {
    throw databaseEngineError(
      `POST ${path}`,
      response,
      `${ADMIN_POLICY_HINT} Run the command again: it first checks which password works.`,
    );
  }
}

async function finish(
  request: RotateRequest,
  outcome: RootRotationResult['outcome'],
  wasOldPasswordValid: boolean,
): Promise<RootRotationResult> {
  const { connection } = request;
  await verifyVaultCanIssue(request);
  const oldPasswordResult = await testOldPassword(request);
  if (oldPasswordResult === 'accepted') {
    throw new QuorateError('server-error', 'the old password still works', {
      hint: 'Check whether the database account is defined for several hosts (user@host): each has a separate password.',
    });
  }
  if (oldPasswordResult === 'unknown') {
    throw new QuorateError('outcome-unknown', 'could not check whether the old password is rejected', {
      hint: 'The password was rotated. Run the command again once this machine can reach the database.',
    });
  }
  const oldPassword =
    oldPasswordResult === undefined ? 'not-given' : wasOldPasswordValid ? 'refused' : 'refused-before';
  return {
    connection: `${connection.mount}/${connection.name}`,
    account: connection.username,
    outcome,
    proof: { server: 'logs-in', oldPassword },
  };
}

/** Verifies Vault's password by issuing and revoking a credential, both of which use the account. */
async function verifyVaultCanIssue({ session, connection, role, signal }: RotateRequest): Promise<void> {
  const credential = await issueDatabaseCredential(session, connection.mount, role, { signal });
  credential.password.wipe();
  await revokeDatabaseLease(session, credential.lease.id, { timeoutMs: REQUEST_TIMEOUT_MS });
}

async function testOldPassword({
  old,
  connection,
}: RotateRequest): Promise<'accepted' | 'refused' | 'unknown' | undefined> {
  if (old === undefined) return undefined;
  return (await testDatabaseLogin(() => old.databases.open(old.target, connection.username, old.password))).login;
}

/** @throws QuorateError `preflight-failed`. */
async function assertNoOtherSessions(
  request: RotateRequest,
  sessionsBefore: readonly DatabaseAccountSession[],
): Promise<void> {
  const { second, acceptSessions, say, connection } = request;
  // The server closed its own sessions when it reconnected, so the remaining ones belong to other clients.
  const listRemaining = async (): Promise<readonly DatabaseAccountSession[]> => {
    const open = new Set((await second.sessions()).map(({ id }) => id));
    return sessionsBefore.filter(({ id }) => open.has(id));
  };
  const otherSessions = await pollUntil(listRemaining, ({ length }) => length === 0, {
    timeoutMs: SESSION_CLOSE_WAIT_MS,
    intervalMs: POLL_INTERVAL_MS / 2,
  });
  if (otherSessions.length === 0) return;
  const clientAddresses = [...new Set(otherSessions.map((one) => one.from))].join(', ');
  const message = `${formatCount(otherSessions.length, 'session is', 'sessions are')} open as ${connection.username}, besides the server's own (from ${clientAddresses})`;
  if (acceptSessions) {
    say(`${message}: they stay open, but their clients cannot log in again after the rotation.`);
    return;
  }
  throw new QuorateError('preflight-failed', message, {
    hint: 'Give those clients a separate account, or pass --accept-sessions to let their next login fail. If the sessions belong to other peers of the cluster, list all peers in quorate.yaml.',
  });
}

/**
 * Makes Vault log in to the database again. A standby that handles the request itself briefly has the old password
 * after a rotation, so a rejection counts only if it persists.
 */
async function testVaultLogin(
  { session, connection }: RotateRequest,
  options: VaultRequestOptions,
): Promise<ConnectionResetResult> {
  return pollUntil(
    () => resetDatabaseConnection(session, connection, options),
    (result) => result === 'ok',
    { timeoutMs: REPLICATION_WAIT_MS, intervalMs: POLL_INTERVAL_MS },
  );
}

/**
 * Retries Vault's database login through an outage.
 * @throws QuorateError `outcome-unknown` if the database or Vault does not recover in time.
 */
async function waitForLogin(request: RotateRequest): Promise<ConnectionResetResult> {
  const { timeoutMs, signal } = request;
  const deadline = Date.now() + timeoutMs;
  for (;;) {
    try {
      return await testVaultLogin(request, { timeout: REQUEST_TIMEOUT_MS });
    } catch (error) {
      if (!isQuorateError(error)) throw error;
      const isUnavailable =
        isNoResponseError(error) || error.code === 'database-unreachable' || error.code === 'sealed';
      if (!isUnavailable) throw error;
      if (Date.now() > deadline || signal.aborted) {
        throw new QuorateError(
          'outcome-unknown',
          `it is not known whether the old or the new database password works: ${error.message}`,
          {
            hint: 'Run the command again when the database and the Vault server are reachable: it checks which password works, and repairs the connection.',
          },
        );
      }
    }
    await pause(POLL_INTERVAL_MS);
  }
}
