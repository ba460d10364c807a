import { omitUndefined } from '../core/omit-undefined.ts';
import type { ChildProcessGroupExit } from '../core/programs/child-process-group.ts';
import type { ActiveLease } from '../credentials/active-lease.ts';
import type { RevocationResult } from '../credentials/credential.ts';
import type { ConfirmedLeaseRevocation } from '../credentials/revoke.ts';
import type { CredentialRevocationReport } from '../credentials/replace-expiring-credential.ts';
import { createIdentifierQuoter } from './drivers/driver-interface.ts';
import type { DatabaseCredential } from './lease.ts';
import type { UnrevokedDatabaseUser, DatabaseUserRevocation } from './revoke.ts';
import type { DatabaseRevocationCheck } from './verify-user-revoked.ts';

/** The report on one job's credential. It contains no secrets. */
export interface DatabaseLeaseReport {
  readonly role: string;
  readonly lease: string;
  readonly username: string;
  /** RFC 3339, by the local clock, like all times in this report. */
  readonly issued: string;
  readonly ended: string;
  /** The program's exit status or signal. Both are null if it never started. */
  readonly program: { readonly status: number | null; readonly signal: string | null };
  readonly renewals: number;
  /** Null if the revocation is not confirmed: see `left`. */
  readonly revoked: { readonly at: string; readonly tries: number } | null;
  /** The time at which the lease would have expired. */
  readonly expires: string;
  readonly proof: {
    /** `gone`: the server no longer has the lease. */
    readonly lease: 'gone' | 'unknown';
    /** `kept`: the lease belonged to the login token, which is not revoked with it. */
    readonly token: 'gone' | 'kept' | 'unknown';
    /** The result of the check in the database, with `--prove`. */
    readonly database?: DatabaseRevocationCheck;
  };
  /**
   * Present if the user's removal is not confirmed: the cause, the objects that it owns, and whether it is disabled.
   */
  readonly left?: UnrevokedDatabaseUser;
  /** Present if the program had earlier credentials: their number, and the leases whose revocation is not confirmed. */
  readonly earlier?: { readonly replaced: number; readonly unproved: readonly string[] };
  /** Whether every requested verification succeeded. */
  readonly proved: boolean;
}

/** Reports whether the check confirms the revocation: the login is rejected and no session remains. */
function confirmsRevocation({ login, session }: DatabaseRevocationCheck): boolean {
  return login === 'refused' && (session === 'ended' || session === 'none');
}

interface ReceiptParts {
  readonly role: string;
  readonly active: ActiveLease<DatabaseCredential>;
  readonly program: ChildProcessGroupExit | undefined;
  readonly ended: string;
  readonly outcome: DatabaseUserRevocation;
}

export function buildDatabaseLeaseReport({ role, active, program, ended, outcome }: ReceiptParts): DatabaseLeaseReport {
  const { secret, issued, renewals, expiresAt } = active;
  const { revoked, token, database, left } = outcome;
  return {
    role,
    lease: secret.lease.id,
    username: secret.username,
    issued,
    ended,
    program: { status: program?.status ?? null, signal: program?.signal ?? null },
    renewals,
    revoked: revoked ?? null,
    expires: new Date(expiresAt).toISOString(),
    proof: { lease: revoked === undefined ? 'unknown' : 'gone', token, ...omitUndefined({ database }) },
    ...omitUndefined({ left }),
    proved: revoked !== undefined && (database === undefined || confirmsRevocation(database)),
  };
}

/** Converts a receipt to the outcome that the runner reports for every provider. */
export function leaseReportToRevocationResult(receipt: DatabaseLeaseReport): RevocationResult {
  const { lease, username, issued, renewals, revoked, expires, proof } = receipt;
  const facts = { lease, username, issued, renewals, revoked, expires, proof };
  return receipt.proved
    ? { state: 'proved', facts, left: [] }
    : { state: 'failed', facts, left: describeUnrevokedUser(receipt) };
}

/**
 * Describes an earlier credential whose lease was revoked only at the end of the run. Its password is wiped by then, so
 * the result of the database check after the first attempt is used.
 */
export function describeRevocationAtEndOfRun(
  receipt: DatabaseLeaseReport,
  revoked: ConfirmedLeaseRevocation,
): RevocationResult {
  const { facts } = leaseReportToRevocationResult({ ...receipt, revoked, proof: { ...receipt.proof, lease: 'gone' } });
  const { database } = receipt.proof;
  if (database === undefined || confirmsRevocation(database)) return { state: 'proved', facts, left: [] };
  const left = [
    `the lease of ${receipt.username} was revoked at the end of the run, but no time was left to verify that in the database`,
    `check in the database that the user ${receipt.username} and its sessions are gone`,
  ];
  return { state: 'failed', facts, left };
}

/** Completes the receipt of a program's last credential with the outcome of the earlier ones. */
export function addReplacedLeasesToReport(
  { proved, ...receipt }: DatabaseLeaseReport,
  { revocations, replaced }: CredentialRevocationReport,
): DatabaseLeaseReport {
  const unproved = revocations
    .slice(0, -1)
    .flatMap(({ state, facts }) => (state === 'proved' ? [] : [String(facts['lease'])]));
  const earlier = replaced === 0 && unproved.length === 0 ? undefined : { replaced, unproved };
  return { ...receipt, ...omitUndefined({ earlier }), proved: proved && unproved.length === 0 };
}

/** Describes a credential whose revocation is not confirmed: the cause, the expiry and the fix, one line each. */
function describeUnrevokedUser(receipt: DatabaseLeaseReport): readonly string[] {
  const { username, lease, program, proof, left } = receipt;
  const exitDescription = program.signal ?? (program.status === null ? undefined : `status ${program.status}`);
  const lines = [
    `${exitDescription === undefined ? '' : `the program exited with ${exitDescription}; `}could not confirm that the database user ${username} was removed`,
  ];
  if (left !== undefined) lines.push(...explainUnrevokedUser(receipt, left), `then run: quorate db revoke ${lease}`);
  else if (proof.database !== undefined) lines.push(explainFailedDatabaseCheck(proof.database));
  return lines;
}

function explainUnrevokedUser(
  { username, expires }: DatabaseLeaseReport,
  { why, said, closed, owns }: NonNullable<DatabaseLeaseReport['left']>,
): string[] {
  const [, databaseMessage = said] = /\bERROR: (.*)$/.exec(said) ?? [];
  const lines = [why === 'refused' ? `the database refused to remove the user: ${databaseMessage}` : said];
  if (owns.length > 0) {
    const ownedObjects = owns.map(({ database, objects }) =>
      objects.length === 0
        ? `objects in the database ${database}`
        : `${objects.join(', ')} in the database ${database}`,
    );
    lines.push(
      `the user owns ${ownedObjects.join('; ')}`,
      `as a superuser, run in ${owns.map(({ database }) => database).join(', ')}: ${buildReassignOwnedSql(username)}`,
    );
  } else if (why === 'refused') {
    lines.push('have a database administrator remove the user, or the objects that block its removal');
  }
  if (why !== 'refused') {
    const hasExpired = Date.parse(expires) <= Date.now();
    lines.push(
      hasExpired
        ? `the lease expired at ${expires}, so the server may have removed the user already`
        : `the lease expires at ${expires}, when the server will try to remove the user`,
    );
  }
  lines.push(
    closed
      ? `${why === 'refused' ? 'until it is removed, the user stays in the database, but' : 'the user'} is disabled and cannot log in`
      : 'until it is removed, the user may be able to log in, unless the database itself expires it (VALID UNTIL)',
  );
  return lines;
}

function explainFailedDatabaseCheck({
  login,
  session,
  cause,
}: NonNullable<DatabaseLeaseReport['proof']['database']>): string {
  if (login === 'accepted') return 'the server revoked the lease, but the user can still log in to the database';
  if (session === 'open') return 'the server revoked the lease, but the user still has open database sessions';
  return `the server revoked the lease, but the database did not confirm it: ${cause ?? 'no response'}. Use --prove-at to check at another address`;
}

/** Returns the SQL that a superuser runs in each database to take over the user's objects. */
function buildReassignOwnedSql(username: string): string {
  const user = createIdentifierQuoter('postgresql')(username);
  return `REASSIGN OWNED BY ${user} TO CURRENT_USER; DROP OWNED BY ${user};`;
}
