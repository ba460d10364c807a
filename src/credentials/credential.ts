import { QuorateError } from '../core/errors.ts';
import type { ChildProcessGroupExit } from '../core/programs/child-process-group.ts';
import type { Secret } from '../core/secret.ts';

/** A credential that a program holds while it runs. */
export interface CredentialHeldByProgram {
  readonly kind: 'database' | 'kv' | 'certificate' | 'ssh' | 'transit' | 'kubernetes' | 'path';
  /** The role or path, for messages and receipts. */
  readonly name: string;
  /**
   * How a running program receives a replacement. `variables`: only by a restart. `files`: in place, if the user
   * requests that. `refreshed`: always in place.
   */
  readonly delivery: 'variables' | 'files' | 'refreshed';
  readonly variables: ReadonlyMap<string, string>;
  /** Inherited variables that would override this credential, and are removed from the program's environment. */
  readonly overriddenBy?: readonly string[];
  readonly input?: { readonly descriptor: number; readonly text: Secret };
  /** Values to mask in a CI log. */
  readonly secrets: readonly string[];
  readonly lifetime: CredentialLifetime;
  /**
   * Writes the files that `variables` point to, replacing the previous credential's files.
   * @throws QuorateError.
   */
  readonly install?: () => Promise<void>;
  /** Asks the server whether the credential is still the current one. @throws QuorateError. */
  readonly check?: (signal: AbortSignal) => Promise<CredentialState>;
  /** The time of a scheduled change, in milliseconds since 1970. A check runs as soon as it is reached. */
  readonly changesAt?: number | undefined;
  /** Revokes the credential, verifies the revocation, and wipes the credential. Called once. Throws only on a bug. */
  revoke(options: CredentialRevokeOptions): Promise<RevocationResult>;
}

/** `changed`: still valid, but the server has a newer value. `revoked`: no longer valid. */
export type CredentialState = 'current' | 'changed' | 'revoked';

export interface CredentialLifetime {
  /** The expiry in milliseconds since 1970, or Infinity. Renewals extend it. */
  readonly expiresAt: number;
  /** The time that remains after issuance or a renewal; Infinity if the credential does not expire. */
  readonly ttlMs: number;
  /** Tries to renew now, ahead of schedule. Throws only on a bug. */
  readonly renew?: () => Promise<void>;
}

export const NO_EXPIRY: CredentialLifetime = { expiresAt: Infinity, ttlMs: Infinity };

/** Returns the lifetime of a certificate. It counts from now, because servers backdate certificates. */
export const computeLifetimeFromExpiry = (expiresAt: number): CredentialLifetime => ({
  expiresAt,
  ttlMs: expiresAt - Date.now(),
});

export interface CredentialRevokeOptions {
  /** False if the provider has another credential in use. */
  readonly isLast: boolean;
  /** Absent if the program never ran, or still runs. */
  readonly program?: ChildProcessGroupExit | undefined;
}

export interface RevocationResult {
  /**
   * `proved`: the credential is known to be unusable, or there is nothing to revoke. `expires`: it cannot be revoked,
   * and stays valid until it expires. `failed`: revocation was attempted and not confirmed.
   */
  readonly state: 'proved' | 'expires' | 'failed';
  /** Fields for the receipt. They contain no secrets. */
  readonly facts: Readonly<Record<string, unknown>>;
  /** Messages that describe the remaining access and how to remove it. */
  readonly left: readonly string[];
  /** Checks a failed revocation again when the run ends. Throws only on a bug. */
  readonly recheck?: () => Promise<RevocationResult>;
}

export const NOTHING_TO_REVOKE: RevocationResult = { state: 'proved', facts: {}, left: [] };

export interface CredentialIssueOptions {
  readonly signal: AbortSignal;
  /** The timeout for each request. */
  readonly timeout?: number;
  /** The credential being replaced, which stays in use meanwhile. A revoked credential counts as expired. */
  readonly previous?: Pick<CredentialLifetime, 'expiresAt'>;
}

/** Reports a lost response whose lease, if one was created, belongs to a token that quorate may not revoke. */
export class OrphanedLeaseError extends QuorateError {}

/** Issues one credential. @throws QuorateError, after revoking anything that it created. */
export type CredentialProvider = (options: CredentialIssueOptions) => Promise<CredentialHeldByProgram>;
