import type { ApiKeyIssueResult } from './idempotent-secret-id.ts';
import type { ApiKey, ApiKeyRequest, AuthRoleSettings, AuthRoleRef } from './secret-ids.ts';

/** Manages the API keys of one role: AppRole secret IDs or client certificates. */
export interface ApiKeyManager {
  readonly at: AuthRoleRef;
  readonly role: AuthRoleSettings;
  /**
   * Lists the valid keys, oldest first.
   * @throws QuorateError `denied`, `server-error`.
   */
  list(): Promise<readonly ApiKey[]>;
  /**
   * Issues a key, or returns the key already issued for the idempotency key `once`.
   * @param wrap TTL of the response-wrapping token, in seconds.
   * @throws QuorateError `usage` for an option that this kind of key does not support; `denied`, `server-error`,
   * `outcome-unknown`.
   */
  issue(
    buildRequest: () => Promise<ApiKeyRequest>,
    options: { readonly wrap?: number | undefined; readonly once?: string | undefined },
  ): Promise<ApiKeyIssueResult>;
  /**
   * Waits until a new key works on every peer.
   * @returns the peers on which it still fails after the timeout.
   */
  waitForPeers(key: ApiKey, signal: AbortSignal): Promise<readonly string[]>;
  /**
   * Revokes a key and verifies that it can no longer log in.
   * @returns whether the key existed.
   * @throws QuorateError `denied`, `server-error`; `lease-unrevoked` if the key remains valid.
   */
  end(accessor: string): Promise<boolean>;
  /** Returns the `--login` value for a key stored in `file`. */
  login(file: string, wrapped: boolean): string;
  /** Explains why keys expire earlier than requested, and how to raise the limit. */
  limit(requestedTtl: number): string;
}
