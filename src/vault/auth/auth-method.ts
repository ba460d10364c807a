import type { AuthMethod, AuthMethodSettings } from '../../config/auth-methods.ts';
import type { VaultRequestOptions, Peer } from '../cluster/peer.ts';
import type { QuorateError } from '../../core/errors.ts';
import type { Secret } from '../../core/secret.ts';
import type { LoginResult } from './login-request.ts';
import type { Environment } from '../../core/programs/run.ts';

/** Below the five failures after which both servers lock a user out by default. */
export const MAX_PASSWORD_ATTEMPTS = 3;

/** Where a login looks for what the settings do not hold. */
export interface LoginEnvironment {
  readonly env: Environment;
  /** The user's home folder. */
  readonly home: string;
  /** Asks a person; called only when it is needed. */
  readonly password?: () => Promise<Secret>;
  readonly signal?: AbortSignal | undefined;
  /**
   * A token that is at hand already is not looked up: its first use tells whether it is any good. The login then names
   * neither accessor nor policies.
   */
  readonly unchecked?: boolean;
  /** Secret ids that were unwrapped, which can be done once only, by their files. Whoever gives it wipes them. */
  readonly unwrapped?: Map<string, Secret>;
  /** For a command that logs in repeatedly: the refused credentials, by their SHA-256. */
  readonly refusals?: Map<string, { readonly at: number; readonly error: QuorateError }> | undefined;
}

/** One way to log in on a server. */
export type AuthMethodHandler<M extends AuthMethod> = (
  peer: Peer,
  auth: AuthMethodSettings<M>,
  surroundings: LoginEnvironment,
  options: VaultRequestOptions,
) => Promise<LoginResult>;
