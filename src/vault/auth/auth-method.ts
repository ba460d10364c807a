import type { AuthMethod, AuthMethodSettings } from '../../config/auth-methods.ts';
import type { VaultRequestOptions, Peer } from '../cluster/peer.ts';
import type { QuorateError } from '../../core/errors.ts';
import type { Secret } from '../../core/secret.ts';
import type { LoginResult } from './login-request.ts';
import type { Environment } from '../../core/programs/run.ts';

/** Below the five failures after which both servers lock a user out by default. */
export const MAX_PASSWORD_ATTEMPTS = 3;

/** Sources of credentials that are not in the settings. */
export interface LoginEnvironment {
  readonly env: Environment;
  /** The user's home folder. */
  readonly home: string;
  /** Prompts for the password; called only if needed. */
  readonly password?: () => Promise<Secret>;
  readonly signal?: AbortSignal | undefined;
  /**
   * Skips the lookup of an existing token, so that its first use shows whether it is valid. The result then has no
   * accessor or policies.
   */
  readonly unchecked?: boolean;
  /** Unwrapped secret IDs by file, since each can be unwrapped only once. The caller wipes them. */
  readonly unwrapped?: Map<string, Secret>;
  /** For a command that logs in repeatedly: the refused credentials, by their SHA-256. */
  readonly refusals?: Map<string, { readonly at: number; readonly error: QuorateError }> | undefined;
}

/** Logs in to a server with one auth method. */
export type AuthMethodHandler<M extends AuthMethod> = (
  peer: Peer,
  auth: AuthMethodSettings<M>,
  loginEnv: LoginEnvironment,
  options: VaultRequestOptions,
) => Promise<LoginResult>;
