import { apiCall } from '../api/commands.ts';
import { isInvalidTokenResponse } from '../responses/errors.ts';
import type { VaultRequestOptions, HttpMethod, VaultResponse, PeerSession } from '../cluster/peer.ts';
import { createVaultRequestHelpers } from '../cluster/peer-session.ts';

/** Holds a login, and replaces it when the server no longer knows its token. */
export class Reauthenticator<L> {
  current: L;
  readonly #replace: (rejected: L) => Promise<L>;
  #replacing: Promise<void> | undefined;

  /** @param replace logs in again, and releases the rejected login. */
  constructor(first: L, replace: (rejected: L) => Promise<L>) {
    this.current = first;
    this.#replace = replace;
  }

  /**
   * Sends a request, and resends it once with a new token if the token was unknown: the server then did not execute it.
   */
  async send(request: (login: L) => Promise<VaultResponse>): Promise<VaultResponse> {
    const used = this.current;
    const reply = await request(used);
    if (!isInvalidTokenResponse(reply)) return reply;
    if (used === this.current) {
      // Concurrent requests share one login.
      await (this.#replacing ??= this.#replace(used)
        .then((next) => {
          this.current = next;
        })
        .finally(() => (this.#replacing = undefined)));
    }
    return request(this.current);
  }
}

/**
 * Returns a session that outlives its token: a ceremony may take longer than the token's TTL.
 * @param logIn logs in again on the same peer.
 */
export function createReauthenticatingSession(session: PeerSession, logIn: () => Promise<PeerSession>): PeerSession {
  const sessions = new Reauthenticator(session, async (rejected) => {
    const next = await logIn();
    rejected.close();
    return next;
  });

  const within = (enter: (login: PeerSession) => PeerSession): PeerSession => {
    const request = (
      method: HttpMethod,
      path: string,
      body?: unknown,
      options?: VaultRequestOptions,
    ): Promise<VaultResponse> => sessions.send((login) => enter(login).request(method, path, body, options));
    /** A stream can be sent only once, so the token is checked first. */
    const checked = async ({ signal }: VaultRequestOptions = {}): Promise<PeerSession> => {
      await request(...apiCall('tokenLookupSelf'), undefined, { signal });
      return enter(sessions.current);
    };
    return {
      peer: session.peer,
      ...createVaultRequestHelpers(() => session.peer.name, request),
      download: async (path, sink, options) => (await checked(options)).download(path, sink, options),
      upload: async (path, source, options) => (await checked(options)).upload(path, source, options),
      inNamespace: (namespace) => within((login) => login.inNamespace(namespace)),
      at: (peer) => enter(sessions.current).at(peer),
      close: () => {
        sessions.current.close();
      },
    };
  };
  return within((login) => login);
}
