import { apiCall } from '../api/node-vault-commands.ts';
import { isInvalidTokenResponse } from '../responses/errors.ts';
import type { VaultRequestOptions, HttpMethod, VaultResponse, PeerSession } from '../cluster/peer.ts';
import { createVaultRequestHelpers } from '../cluster/peer-session.ts';

/** Holds a login, and replaces it when the server no longer knows its token. */
export class Reauthenticator<L> {
  current: L;
  readonly #replace: (rejected: L) => Promise<L>;
  #pendingReplacement: Promise<void> | undefined;

  /** @param replace logs in again, and releases the rejected login. */
  constructor(first: L, replace: (rejected: L) => Promise<L>) {
    this.current = first;
    this.#replace = replace;
  }

  /**
   * Sends a request, and resends it once with a new token if the token was unknown: the server then did not execute it.
   */
  async send(request: (login: L) => Promise<VaultResponse>): Promise<VaultResponse> {
    const usedLogin = this.current;
    const response = await request(usedLogin);
    if (!isInvalidTokenResponse(response)) return response;
    if (usedLogin === this.current) {
      // Concurrent requests share one login.
      await (this.#pendingReplacement ??= this.#replace(usedLogin)
        .then((next) => {
          this.current = next;
        })
        .finally(() => (this.#pendingReplacement = undefined)));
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

  const createScopedSession = (scope: (login: PeerSession) => PeerSession): PeerSession => {
    const request = (
      method: HttpMethod,
      path: string,
      body?: unknown,
      options?: VaultRequestOptions,
    ): Promise<VaultResponse> => sessions.send((login) => scope(login).request(method, path, body, options));
    /** A stream can be sent only once, so the token is checked first. */
    const getCheckedSession = async ({ signal }: VaultRequestOptions = {}): Promise<PeerSession> => {
      await request(...apiCall('tokenLookupSelf'), undefined, { signal });
      return scope(sessions.current);
    };
    return {
      peer: session.peer,
      ...createVaultRequestHelpers(() => session.peer.name, request),
      download: async (path, sink, options) => (await getCheckedSession(options)).download(path, sink, options),
      upload: async (path, source, options) => (await getCheckedSession(options)).upload(path, source, options),
      inNamespace: (namespace) => createScopedSession((login) => login.inNamespace(namespace)),
      at: (peer) => scope(sessions.current).at(peer),
      close: () => {
        sessions.current.close();
      },
    };
  };
  return createScopedSession((login) => login);
}
