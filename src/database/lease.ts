import { mapConcurrent } from '../core/map-concurrent.ts';
import { QuorateError } from '../core/errors.ts';
import { Secret } from '../core/secret.ts';
import {
  type LeaseRenewalErrorMapper,
  type Lease,
  type LeaseState,
  lookUpLease,
  requestLease,
} from '../credentials/lease.ts';
import {
  type ConfirmedLeaseRevocation,
  revokeLease,
  type RevokeRetryOptions,
  type LeaseRevocationFailure,
} from '../credentials/revoke.ts';
import { apiCall } from '../vault/api/node-vault-commands.ts';
import type { VaultRequestOptions, VaultResponse } from '../vault/cluster/peer.ts';
import { getListKeys, getResponseData } from '../vault/responses/parse.ts';
import { isGatewayError } from '../vault/http/retry-transient.ts';
import { type VaultSession, databaseEngineError } from './vault-session.ts';
import { isDatabaseAuthFailure, isPermanentDatabaseError } from './classify-errors.ts';

/** A database user that the server created, and will drop. */
export interface DatabaseCredential {
  readonly username: string;
  readonly password: Secret;
  readonly lease: Lease;
}

const LOST_RESPONSE_HINT =
  'Find it with quorate db leases and revoke it with quorate db revoke. With --idempotency-key, the next run revokes it.';

/**
 * Requests one credential from the database secrets engine.
 * @throws QuorateError as `requestLease`; `denied`, `sealed`, `server-error` (no such role, or the role's SQL failed),
 * `database-unreachable`.
 */
export async function issueDatabaseCredential(
  session: VaultSession,
  mount: string,
  role: string,
  options: VaultRequestOptions = {},
): Promise<DatabaseCredential> {
  const path = `${mount}/creds/${role}`;
  const { reply, lease } = await requestLease(
    session,
    { method: 'GET', path, role, lostHint: LOST_RESPONSE_HINT },
    options,
  );
  if (reply.status !== 200) {
    const { diagnoseCredentialRequestFailure } = await import('./diagnose-credential-failure.ts');
    throw (
      (await diagnoseCredentialRequestFailure(session, { mount, role }, reply, options)) ??
      issueError(role, path, reply)
    );
  }
  const { username, password } = getResponseData(reply);
  if (typeof username !== 'string' || typeof password !== 'string' || lease.id === '') {
    throw new QuorateError('server-response', `the response from ${path} lacks a lease, username or password`, {
      hint: 'Use a dynamic role of the database secrets engine that issues passwords.',
    });
  }
  return { username, password: Secret.fromText(password), lease };
}

function issueError(role: string, path: string, response: VaultResponse): QuorateError {
  const text = response.errors.join('; ');
  if (response.status >= 500 && response.status !== 503) {
    if (READ_ONLY_PATTERN.test(text)) {
      return databaseEngineError(
        `GET ${path}`,
        response,
        "The database is read-only or a replica: point the server's connection at the primary.",
      );
    }
    if (isDatabaseUnreachable(response)) {
      return new QuorateError('database-unreachable', `the server cannot reach the database of ${role}: ${text}`, {
        hint: isDatabaseAuthFailure(response)
          ? ACCOUNT_REJECTED_HINT
          : 'Nothing was issued. Make the database reachable, then try again.',
      });
    }
    return databaseEngineError(
      `GET ${path}`,
      response,
      SPACE_IN_NAME_PATTERN.test(text)
        ? SPACE_IN_NAME_HINT
        : MISSING_GROUP_PATTERN.test(text)
          ? MISSING_GROUP_HINT
          : STATEMENTS_FAILED_HINT,
    );
  }
  return databaseEngineError(`GET ${path}`, response);
}

export const explainDatabaseRenewalError: LeaseRenewalErrorMapper = (response, id) => {
  if (
    response.status === 403 ||
    response.status === 503 ||
    isGatewayError(response) ||
    !isDatabaseUnreachable(response)
  )
    return undefined;
  return new QuorateError('database-unreachable', `the server cannot reach the database of ${id}`, {
    hint: 'The credential stays valid until it expires. Make the database reachable before then, and renew again.',
  });
};

const STATEMENTS_FAILED_HINT =
  "The role's SQL statements failed. Compare them with the setup file: quorate db setup FILE --check.";
/** PostgreSQL's error when the group that a role inherits its privileges from does not exist. */
const MISSING_GROUP_PATTERN = /\(SQLSTATE 42704\)/;
const MISSING_GROUP_HINT =
  "Create the database group that holds the role's privileges: quorate db setup FILE --account-sql prints the SQL.";
const ACCOUNT_REJECTED_HINT =
  'Nothing was issued. The database rejects the account that Vault connects with. Check that the account exists, with the password in admin-password-file; quorate db setup FILE --new-password sends that password to Vault.';

/** Redis allows no spaces in user names, and its plugin builds them from the token's display name (OpenBao 2.7.2). */
const SPACE_IN_NAME_PATTERN = /Usernames can't contain spaces/;
const SPACE_IN_NAME_HINT =
  "Redis does not allow spaces in user names, and the token's display name contains one. Use quorate db exec, or set the auth role's user-claim to another JWT claim.";

/** Errors of a read-only database: PostgreSQL's SQLSTATE, MySQL's and MariaDB's codes, and a MongoDB secondary. */
const READ_ONLY_PATTERN = /SQLSTATE 25006|Error (?:1290|1792|1836)\b|\bnot primary\b/;

/** Reports whether the response contains a driver's error for an unreachable database. */
function isDatabaseUnreachable({ errors }: VaultResponse): boolean {
  return errors.some((line) => /connect|connection|EOF|timeout|refused/i.test(line));
}

/** A lease of the database engine as `quorate db leases` shows it. */
export interface DatabaseLeaseSummary extends LeaseState {
  readonly role: string;
  /** Whether the lease has expired but the server has failed to revoke it. The database may be down, or may refuse. */
  readonly stuck: boolean;
}

const MAX_CONCURRENT_LOOKUPS = 8;

/**
 * Lists the leases of a mount, or of the given roles. Stuck leases come first, then the rest by expiry.
 * @throws QuorateError `denied` (listing needs sudo, as in the operator policy of `quorate db setup`), `server-error`.
 */
export async function listDatabaseLeases(
  session: VaultSession,
  mount: string,
  roles: readonly string[],
  options: VaultRequestOptions,
): Promise<readonly DatabaseLeaseSummary[]> {
  const base = `${mount}/creds`;
  const roleNames =
    roles.length > 0 ? roles : (await listLeaseKeys(session, base, options)).map((key) => key.replace(/\/$/, ''));
  const leases: DatabaseLeaseSummary[] = [];
  for (const role of roleNames) {
    const keys = await listLeaseKeys(session, `${base}/${role}`, options);
    const states = await mapConcurrent(keys, MAX_CONCURRENT_LOOKUPS, (key) =>
      lookUpLease(session, `${mount}/creds/${role}/${key}`, options),
    );
    for (const state of states) if (state !== undefined) leases.push({ ...state, role, stuck: state.ttl <= 0 });
  }
  return leases.sort((a, b) => Number(b.stuck) - Number(a.stuck) || a.ttl - b.ttl);
}

async function listLeaseKeys(
  session: VaultSession,
  prefix: string,
  options: VaultRequestOptions,
): Promise<readonly string[]> {
  const [method, path] = apiCall('listLeases', { prefix });
  const response = await session.request(method, path, undefined, options);
  if (response.status === 404) return [];
  if (response.status !== 200) {
    throw databaseEngineError(
      `LIST ${path}`,
      response,
      'Listing leases needs the policy ending in -operator that quorate db setup creates.',
    );
  }
  return getListKeys(response);
}

/**
 * Revokes a database user, and verifies that the server no longer has its lease.
 * @throws QuorateError `lease-unrevoked` if that is not confirmed in time, or cannot succeed.
 */
export async function revokeDatabaseLease(
  session: VaultSession,
  id: string,
  retryOptions: RevokeRetryOptions,
): Promise<ConfirmedLeaseRevocation> {
  const outcome = await revokeLease([session], id, { ...retryOptions, isRefusal: isPermanentDatabaseError });
  if ('at' in outcome) return outcome;
  throw new QuorateError(
    'lease-unrevoked',
    `could not confirm that the lease ${id} is revoked: ${outcome.error.message}`,
    {
      hint: REVOCATION_FAILURE_HINTS[outcome.why],
    },
  );
}

const REVOCATION_FAILURE_HINTS: Readonly<Record<LeaseRevocationFailure['why'], string>> = {
  refused: 'Have a database administrator remove the objects that block the revocation, then run quorate db revoke.',
  denied: 'Use a token that may update sys/leases/revoke, such as one from an auth role that quorate db setup created.',
  late: 'The server keeps retrying for some minutes. Check the lease with quorate db leases, and revoke it with quorate db revoke.',
};
