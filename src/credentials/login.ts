import { isQuorateError } from '../core/errors.ts';
import type { ClusterLoginResult } from '../vault/auth/login-request.ts';
import { Reauthenticator } from '../vault/auth/reauthenticating-session.ts';
import type { VaultRequestOptions, ClusterSession } from '../vault/cluster/peer.ts';
import {
  type RenewalResult,
  renewOwnToken,
  type VaultTokenSession,
  tryRevokeOwnToken,
} from '../vault/auth/token-lifecycle.ts';
import { TokenOrLeaseRenewer } from './token-and-lease-renewer.ts';

/** The delay before the first renewal, so that shorter jobs send no renewal request. */
const FIRST_RENEWAL_MS = 1_000;

/** Logs in, or reads a supplied token again: an agent may have replaced it. */
type LogIn = (signal?: AbortSignal) => Promise<ClusterLoginResult>;

/** A token that is renewed until its last user releases it. It is then revoked, if quorate created it. */
export class AutoRenewedToken {
  readonly session: ClusterSession;
  /** Whether quorate created the token. */
  readonly own: boolean;
  readonly accessor: string | undefined;
  readonly renewer: TokenOrLeaseRenewer;
  readonly #warn: (text: string) => void;
  #referenceCount = 1;

  constructor({ session, own, accessor }: ClusterLoginResult, warn: (text: string) => void) {
    this.session = session;
    this.own = own;
    this.accessor = accessor;
    this.#warn = warn;
    this.renewer = new TokenOrLeaseRenewer({
      subject: "quorate's token",
      expiresAt: Infinity,
      firstDelayMs: FIRST_RENEWAL_MS,
      renew: (options) => this.renewToken(options),
      warn,
    });
  }

  /** The time at which the token and its leases expire, or Infinity while renewals still extend it. */
  get expiresAt(): number {
    return this.renewer.isCapped ? this.renewer.expiresAt : Infinity;
  }

  /** @throws QuorateError as `renewOwnToken`, except `denied`. */
  renewToken(options: VaultRequestOptions): Promise<RenewalResult> {
    return renewOwnToken(this.session, undefined, options).catch((error: unknown) => {
      // Without the default policy, a token cannot learn its expiry. An expired token is detected at its next use.
      if (isQuorateError(error, 'denied')) return { ttlMs: Infinity, isFinal: true };
      throw error;
    });
  }

  retain(): this {
    this.#referenceCount += 1;
    return this;
  }

  async release(): Promise<void> {
    this.#referenceCount -= 1;
    if (this.#referenceCount > 0) return;
    this.renewer.stop();
    // A batch token has no accessor, and cannot be revoked.
    if (this.own && this.accessor !== undefined && !(await tryRevokeOwnToken(this.session, this.accessor))) {
      this.#warn(
        `could not confirm that quorate's token is revoked; it may work until it expires. Accessor: ${this.accessor}`,
      );
    }
    this.session.close();
  }
}

/** The authentication of one run, which lasts as long as the program. */
export class JobVaultLogin {
  /** A session that logs in again when the server rejects the token. */
  readonly session: VaultTokenSession;
  readonly #logins: Reauthenticator<AutoRenewedToken>;
  readonly #logIn: LogIn;
  readonly #warn: (text: string) => void;
  #rejected: AutoRenewedToken | undefined;

  constructor(first: ClusterLoginResult, logIn: LogIn, warn: (text: string) => void) {
    this.#logIn = logIn;
    this.#warn = warn;
    const logins = new Reauthenticator(new AutoRenewedToken(first, warn), async (rejected) => {
      const next = await this.logInAgain();
      // Requests may pick the rejected login until this function returns, so it is released one replacement later.
      await this.#rejected?.release();
      this.#rejected = rejected;
      return next;
    });
    this.#logins = logins;
    this.session = {
      request: (...request) =>
        logins.send(async (login) => {
          login.retain();
          try {
            return await login.session.request(...request);
          } finally {
            await login.release();
          }
        }),
      atOthers: (...request) => logins.current.session.atOthers(...request),
      withToken: (token) => logins.current.session.withToken(token),
      close: () => undefined,
    };
  }

  get current(): AutoRenewedToken {
    return this.#logins.current;
  }

  /** Returns a separate login, which the caller releases. @throws QuorateError as the auth method. */
  async logInAgain(signal?: AbortSignal): Promise<AutoRenewedToken> {
    return new AutoRenewedToken(await this.#logIn(signal), this.#warn);
  }

  async close(): Promise<void> {
    await Promise.all([this.current.release(), this.#rejected?.release()]);
  }
}
