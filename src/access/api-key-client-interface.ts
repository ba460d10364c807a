import type { ApiKeyIssueResult } from './idempotent-secret-id.ts';
import type { ApiKey, ApiKeyRequest, AuthRoleSettings, AuthRoleRef } from './secret-ids.ts';

/** The keys of one role: secret ids of an AppRole, or client certificates. */
export interface RoleApiKeyClient {
  readonly at: AuthRoleRef;
  readonly role: AuthRoleSettings;
  /** All that work, oldest first. @throws QuorateError `denied`, `server-error`. */
  list(): Promise<readonly ApiKey[]>;
  /**
   * A new key, or the one that the idempotency key `once` has.
   * @param wrap seconds for which the server keeps it for whoever opens it first.
   * @throws QuorateError `usage` for what this kind cannot do; `denied`, `server-error`, `outcome-unknown`.
   */
  issue(
    ask: () => Promise<ApiKeyRequest>,
    options: { readonly wrap?: number | undefined; readonly once?: string | undefined },
  ): Promise<ApiKeyIssueResult>;
  /** Waits until a new key works at each peer. @returns those at which it does not, after a while. */
  waitForPeers(key: ApiKey, signal: AbortSignal): Promise<readonly string[]>;
  /**
   * Revokes a key, and sees that it can log in no more.
   * @returns whether there was one. @throws QuorateError `denied`, `server-error`, `lease-unrevoked` when it lives on.
   */
  end(accessor: string): Promise<boolean>;
  /** What `--login` takes, for a key in `file`. */
  login(file: string, wrapped: boolean): string;
  /** Why keys end earlier than was asked for, and what to do. */
  limit(wanted: number): string;
}
