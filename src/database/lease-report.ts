import { omitUndefined } from '../core/omit-undefined.ts';
import type { ChildJobExit } from '../core/programs/child-job.ts';
import type { ActiveLease } from '../credentials/active-lease.ts';
import type { RevocationResult } from '../credentials/credential.ts';
import type { ConfirmedLeaseRevocation } from '../credentials/revoke.ts';
import type { CredentialRevocationReport } from '../credentials/replaceable-credential.ts';
import { createIdentifierQuoter } from './drivers/driver-interface.ts';
import type { DatabaseCredential } from './lease.ts';
import type { UnrevokedDatabaseUser, DatabaseUserRevocation } from './revoke.ts';
import type { DatabaseRevocationCheck } from './verify-user-revoked.ts';

/** What happened to one job's credential. Nothing in it is secret. */
export interface DatabaseLeaseReport {
  readonly role: string;
  readonly lease: string;
  readonly username: string;
  /** RFC 3339, this machine's clock, like all times here. */
  readonly issued: string;
  readonly ended: string;
  /** How the program ended; both null when it never started. */
  readonly program: { readonly status: number | null; readonly signal: string | null };
  readonly renewals: number;
  /** Null when it is not known to be revoked: see `left`. */
  readonly revoked: { readonly at: string; readonly tries: number } | null;
  /** When the server would have ended it by itself. */
  readonly expires: string;
  readonly proof: {
    /** `gone`: the server knows it no more. */
    readonly lease: 'gone' | 'unknown';
    /** `kept`: the lease hung on the login itself, which is not ended with it. */
    readonly token: 'gone' | 'kept' | 'unknown';
    /** With `--prove`. */
    readonly database?: DatabaseRevocationCheck;
  };
  /** Where the login is not known to be removed from the database: why, what it owns there, and whether it is closed. */
  readonly left?: UnrevokedDatabaseUser;
  /** Where the program had others before: how many, and the leases of those that are not known to be revoked. */
  readonly earlier?: { readonly replaced: number; readonly unproved: readonly string[] };
  /** Whether everything that was to be proved is. */
  readonly proved: boolean;
}

/** Whether the database's answers are those after a revocation. */
function isProof({ login, session }: DatabaseRevocationCheck): boolean {
  return login === 'refused' && (session === 'ended' || session === 'none');
}

interface ReceiptParts {
  readonly role: string;
  readonly active: ActiveLease<DatabaseCredential>;
  readonly program: ChildJobExit | undefined;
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
    proved: revoked !== undefined && (database === undefined || isProof(database)),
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
 * Describes an earlier credential whose lease was revoked only at the end of the run. Its password is wiped by then,
 * so the database's answer after the first attempt decides.
 */
export function describeRevocationAtEndOfRun(
  receipt: DatabaseLeaseReport,
  revoked: ConfirmedLeaseRevocation,
): RevocationResult {
  const { facts } = leaseReportToRevocationResult({ ...receipt, revoked, proof: { ...receipt.proof, lease: 'gone' } });
  const { database } = receipt.proof;
  if (database === undefined || isProof(database)) return { state: 'proved', facts, left: [] };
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

/** Describes a credential that is not proved to be gone: the cause, its expiry and the fix, a line each. */
function describeUnrevokedUser(receipt: DatabaseLeaseReport): readonly string[] {
  const { username, lease, program, proof, left } = receipt;
  const ended = program.signal ?? (program.status === null ? undefined : `status ${program.status}`);
  const lines = [
    `${ended === undefined ? '' : `the program exited with ${ended}; `}could not confirm that the database user ${username} was removed`,
  ];
  if (left !== undefined) lines.push(...whyLeft(receipt, left), `then run: quorate db revoke ${lease}`);
  else if (proof.database !== undefined) lines.push(unproved(proof.database));
  return lines;
}

function whyLeft(
  { username, expires }: DatabaseLeaseReport,
  { why, said, closed, owns }: NonNullable<DatabaseLeaseReport['left']>,
): string[] {
  const [, words = said] = /\bERROR: (.*)$/.exec(said) ?? [];
  const lines = [why === 'refused' ? `the database refused to remove the user: ${words}` : said];
  if (owns.length > 0) {
    const places = owns.map(({ database, objects }) =>
      objects.length === 0
        ? `objects in the database ${database}`
        : `${objects.join(', ')} in the database ${database}`,
    );
    lines.push(
      `the user owns ${places.join('; ')}`,
      `as a superuser, run in ${owns.map(({ database }) => database).join(', ')}: ${handOver(username)}`,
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
      : 'until it is removed, the user can log in, unless the database itself expires it (VALID UNTIL)',
  );
  return lines;
}

function unproved({ login, session, cause }: NonNullable<DatabaseLeaseReport['proof']['database']>): string {
  if (login === 'accepted') return 'the server revoked the lease, but the user can still log in to the database';
  if (session === 'open') return 'the server revoked the lease, but the user still has open database sessions';
  return `the server revoked the lease, but the database did not confirm it: ${cause ?? 'no response'}. Use --prove-at to check at another address`;
}

/** What an administrator runs, as a superuser, in each of the databases. */
function handOver(username: string): string {
  const user = createIdentifierQuoter('postgresql')(username);
  return `REASSIGN OWNED BY ${user} TO CURRENT_USER; DROP OWNED BY ${user};`;
}
