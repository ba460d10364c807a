import { QuorateError } from '../core/errors.ts';
import type { ChildJobExit } from '../core/programs/child-job.ts';
import type { Secret } from '../core/secret.ts';

/** A credential that a program holds while it runs. */
export interface JobCredential {
  readonly kind: 'database' | 'kv' | 'certificate' | 'ssh' | 'transit' | 'kubernetes' | 'path';
  /** The role or path, for messages and receipts. */
  readonly name: string;
  /**
   * Decides how a running program can get the next credential. `variables`: only by a restart. `files`: in place, if the
   * user asks for that. `refreshed`: always in place.
   */
  readonly delivery: 'variables' | 'files' | 'refreshed';
  readonly variables: ReadonlyMap<string, string>;
  /** The caller's variables that would override this credential, and that the program therefore does not get. */
  readonly overriddenBy?: readonly string[];
  readonly input?: { readonly descriptor: number; readonly text: Secret };
  /** Values to mask in a CI log. */
  readonly secrets: readonly string[];
  readonly lifetime: CredentialLifetime;
  /** Writes the files that `variables` name, in place of the previous credential's. @throws QuorateError. */
  readonly install?: () => Promise<void>;
  /** Asks the server whether the credential is still the current one. @throws QuorateError. */
  readonly check?: (signal: AbortSignal) => Promise<CredentialState>;
  /** The time of a scheduled change, which is checked for at once. Milliseconds since 1970. */
  readonly changesAt?: number | undefined;
  /** Revokes the credential, verifies that, and wipes it. Called once. Throws only bugs. */
  revoke(options: CredentialRevokeOptions): Promise<RevocationResult>;
}

/** `changed`: still valid, but the server has a newer value. `revoked`: no longer valid. */
export type CredentialState = 'current' | 'changed' | 'revoked';

export interface CredentialLifetime {
  /** Milliseconds since 1970, or Infinity. Renewals move it. */
  readonly expiresAt: number;
  /** The time that remains after issuance or a renewal; Infinity if the credential does not expire. */
  readonly ttlMs: number;
  /** Tries to renew now, ahead of the schedule. Throws only bugs. */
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
  readonly program?: ChildJobExit | undefined;
}

export interface RevocationResult {
  /**
   * `proved`: the credential is known to be unusable, or there is nothing to revoke. `expires`: it cannot be revoked,
   * and stays valid until it expires. `failed`: revocation was attempted and not confirmed.
   */
  readonly state: 'proved' | 'expires' | 'failed';
  /** Members of the receipt. No secrets. */
  readonly facts: Readonly<Record<string, unknown>>;
  /** Lines that describe the remaining access and its fix. */
  readonly left: readonly string[];
  /** Checks a failed revocation again, when the run ends. Throws only bugs. */
  readonly recheck?: () => Promise<RevocationResult>;
}

export const NOTHING_TO_REVOKE: RevocationResult = { state: 'proved', facts: {}, left: [] };

export interface CredentialIssueOptions {
  readonly signal: AbortSignal;
  /** The limit for each request. */
  readonly timeout?: number;
  /** The credential to be replaced, which stays in use until then. A revoked one has expired. */
  readonly previous?: Pick<CredentialLifetime, 'expiresAt'>;
}

/** A lost reply whose lease, if there is one, belongs to a token that quorate may not revoke. */
export class OrphanedLeaseError extends QuorateError {}

/** Issues one credential. @throws QuorateError, after revoking anything that it created. */
export type CredentialProvider = (options: CredentialIssueOptions) => Promise<JobCredential>;
