import { apiCall, endpointPath } from '../api/node-vault-commands.ts';
import { isInvalidTokenResponse, toResponseError } from '../responses/errors.ts';
import type { Peer, PeerSession } from '../cluster/peer.ts';
import { tryRevokeOwnToken } from './token-lifecycle.ts';
import { createReauthenticatingSession } from './reauthenticating-session.ts';
import type { LoginResult } from './login-request.ts';
import { pollUntil } from '../../core/retry.ts';

/** A token created on the active node takes a moment to reach the standbys. */
const REPLICATION_TIMEOUT_MS = 3000;
const POLL_INTERVAL_MS = 200;
const LOOKUP_SELF_PATH = endpointPath('tokenLookupSelf');

/**
 * Logs in once, on first use, and shares the token among all peers of the cluster, so that a single-use secret ID
 * suffices and a password is asked for once. `end` revokes the tokens.
 */
export class CachedLogin {
  readonly #logIn: (peer: Peer) => Promise<LoginResult>;
  readonly #logins: LoginResult[] = [];
  #pendingLogin: Promise<LoginResult> | undefined;

  constructor(logIn: (peer: Peer) => Promise<LoginResult>) {
    this.#logIn = logIn;
  }

  /**
   * Opens a session on `peer`, which the caller closes. Logs in again, now or during the session, if the server no
   * longer knows the token because it expired or a snapshot was restored.
   * @throws the errors of the login and of the token lookup.
   */
  async login(peer: Peer): Promise<LoginResult> {
    const login = await this.#open(peer);
    return {
      ...login,
      session: createReauthenticatingSession(login.session, async () => (await this.#open(peer)).session),
    };
  }

  async #open(peer: Peer): Promise<LoginResult> {
    const latestLogin = this.#logins.at(-1);
    if (latestLogin !== undefined) {
      const session = latestLogin.session.at(peer);
      if (await isTokenAccepted(session)) return { ...latestLogin, session };
      session.close();
    }
    // Concurrent calls share one login.
    this.#pendingLogin ??= this.#logIn(peer).finally(() => {
      this.#pendingLogin = undefined;
    });
    const newLogin = await this.#pendingLogin;
    if (!this.#logins.includes(newLogin)) this.#logins.push(newLogin);
    return { ...newLogin, session: newLogin.session.at(peer) };
  }

  /**
   * Revokes every token that was created, and verifies the revocation.
   * @param peers tried in turn, starting with the peer that issued the token.
   * @returns the accessors of the tokens that may stay valid until they expire.
   */
  async end(peers: readonly Peer[]): Promise<readonly string[]> {
    return revokeLoginTokens(this.#logins.splice(0).map((login) => ({ login, peers })));
  }
}

/** Revokes the logins' tokens and closes their sessions: see `CachedLogin.end`. */
export async function revokeLoginTokens(
  logins: readonly { readonly login: LoginResult; readonly peers: readonly Peer[] }[],
): Promise<readonly string[]> {
  const unrevokedAccessors: string[] = [];
  for (const { login, peers } of logins) {
    const { session, accessor } = login;
    try {
      if (!(await revokeOnAnyPeer(login, peers))) unrevokedAccessors.push(accessor ?? 'none');
    } finally {
      session.close();
    }
  }
  return unrevokedAccessors;
}

function isTokenAccepted(session: PeerSession): Promise<boolean> {
  const check = async (): Promise<boolean> => {
    try {
      const response = await session.request(...apiCall('tokenLookupSelf'));
      if (response.status === 200) return true;
      if (response.status !== 403) throw toResponseError(session.peer.name, `GET ${LOOKUP_SELF_PATH}`, response);
      return !isInvalidTokenResponse(response);
    } catch (error) {
      session.close();
      throw error;
    }
  };
  return pollUntil(check, Boolean, { timeoutMs: REPLICATION_TIMEOUT_MS, intervalMs: POLL_INTERVAL_MS });
}

async function revokeOnAnyPeer({ session, accessor }: LoginResult, peers: readonly Peer[]): Promise<boolean> {
  for (const peer of [session.peer, ...peers.filter((one) => one !== session.peer)]) {
    const peerSession = session.at(peer);
    try {
      if (await tryRevokeOwnToken(peerSession, accessor)) return true;
    } finally {
      peerSession.close();
    }
  }
  return false;
}
