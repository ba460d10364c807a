import type { JobVaultLogin } from './login.ts';
import type { PrivateFolder } from './private-temp-folder.ts';

/** The services and settings that all providers of a run share. */
export interface CredentialProviderContext {
  readonly login: JobVaultLogin;
  /** Creates the run's private folder at the first call. */
  readonly folder: () => Promise<PrivateFolder>;
  readonly idempotencyKey: string | undefined;
  /** `--token-ttl`, if it was given. */
  readonly tokenTtlMs: number | undefined;
  readonly revokeTimeoutMs: number;
  readonly warn: (text: string) => void;
  readonly say: (text: string) => void;
}

/** The default child token TTL, which limits how long a credential stays valid after the machine crashes. */
export const DEFAULT_TOKEN_TTL_MS = 180_000;
