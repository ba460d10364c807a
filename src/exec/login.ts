import { setTimeout as pause } from 'node:timers/promises';
import { isQuorateError } from '../core/errors.ts';
import type { Secret } from '../core/secret.ts';
import type { ClusterLogin } from '../vault/login/outcome.ts';
import type { ClusterSession, Reply, Session } from '../vault/peer.ts';
import { isUnknownToken } from '../vault/refusal.ts';
import { partOf } from '../vault/responses.ts';
import type { Asker } from '../vault/versioned.ts';

/** Programs that end sooner need not know how long the login lives. */
const FIRST_LOOK = 1_000;
const RETRY = 10_000;

/** A login that lasts as long as the program: its token is renewed, and where that has ended, quorate logs in again. */
export class LastingLogin implements Asker {
  #login: ClusterLogin;
  readonly #again: () => Promise<ClusterLogin>;
  readonly #stopping = new AbortController();

  /** @param again makes another login, where `login` was made by quorate and not given as a token. */
  constructor(login: ClusterLogin, again: () => Promise<ClusterLogin>) {
    this.#login = login;
    this.#again = again;
    void this.#renew();
  }

  async request(...call: Parameters<Session['request']>): Promise<Reply> {
    const { session } = this.#login;
    const reply = await session.request(...call);
    if (!isUnknownToken(reply) || !this.#login.own) return reply;
    if (this.#login.session === session) this.#login = await this.#again();
    return this.#login.session.request(...call);
  }

  withToken(token: Secret): ClusterSession {
    return this.#login.session.withToken(token);
  }

  close(): void {
    this.#stopping.abort();
    this.#login.session.close();
  }

  async #renew(): Promise<void> {
    const { signal } = this.#stopping;
    for (let wait = FIRST_LOOK; ;) {
      await pause(Math.min(wait, 2 ** 31 - 1), undefined, { signal, ref: false }).catch(() => undefined);
      if (signal.aborted) return;
      try {
        const path = 'auth/token/renew-self';
        const reply = await this.#login.session.request('POST', path, {}, { signal, repeatable: true });
        const seconds = Number(partOf(reply, 'auth')['lease_duration'] ?? 0);
        // One that cannot be renewed ends when it ends: the next request tells.
        if (reply.status !== 200 || seconds === 0) return;
        wait = Math.max(FIRST_LOOK, seconds * 500);
      } catch (error) {
        if (!isQuorateError(error)) throw error;
        wait = RETRY;
      }
    }
  }
}
