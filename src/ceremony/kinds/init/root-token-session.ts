import { isQuorateError, QuorateError } from '../../../core/errors.ts';
import { readPath } from '../../../vault/api/node-vault-commands.ts';
import type { PeerSession } from '../../../vault/cluster/peer.ts';
import { parseTokenLookup } from '../../../vault/responses/parse.ts';
import type { CeremonyContext } from '../../engine/ceremony-kind.ts';
import { requireActivePeer } from '../../../ceremony-protocol/cluster/active-node.ts';
import { isBreakGlassVerified } from './verify-break-glass-access.ts';
import { readRootToken } from './initialise.ts';
import type { InitScript } from '../../../ceremony-protocol/scripts/init.ts';

/**
 * Holds the initial root token from its first use, when the administrator decrypts it, until it is revoked. After a
 * resume, only the server knows whether the token is still valid.
 */
export class RootTokenSession {
  readonly #script: InitScript;
  #session: PeerSession | undefined;
  #accessor = '';
  #isRevoked = false;

  constructor(script: InitScript) {
    this.#script = script;
  }

  /** The token's accessor, which identifies it in the record. Set by `session`. */
  get accessor(): string {
    return this.#accessor;
  }

  /**
   * Returns a session with the root token on the active node.
   * @throws QuorateError `denied` if the token is revoked; use `gone` to check first.
   */
  async session(run: CeremonyContext): Promise<PeerSession> {
    if (this.#session !== undefined) return this.#session;
    if (this.#isRevoked) throw new QuorateError('denied', 'the root token has already been revoked');
    const peer = await requireActivePeer(run);
    const message = await readRootToken(this.#script, run);
    const token = await run.people.decrypt('the root token', message, this.#script['root-token']?.pgp.fingerprint);
    try {
      const session = peer.session(token);
      const lookup = await session.read(readPath('tokenLookupSelf'), { signal: run.signal });
      this.#accessor = parseTokenLookup(peer.name, lookup).accessor;
      this.#session = session;
      return session;
    } catch (error) {
      if (isQuorateError(error, 'denied')) this.#isRevoked = true;
      throw error;
    } finally {
      token.wipe();
    }
  }

  /** Reports whether the token has been revoked. */
  async gone(run: CeremonyContext): Promise<boolean> {
    if (this.#isRevoked) return true;
    if (run.events.some((event) => event.event === 'token.revoked')) return true;
    try {
      await this.session(run);
      return false;
    } catch (error) {
      if (isQuorateError(error, 'denied')) return true;
      throw error;
    }
  }

  /**
   * Reports whether the token has been revoked, with break-glass access verified beforehand.
   * @throws QuorateError `no-way-back` if the token is revoked and break-glass access was not verified.
   */
  async finished(run: CeremonyContext): Promise<boolean> {
    if (!(await this.gone(run))) return false;
    if (isBreakGlassVerified(run.events)) return true;
    throw new QuorateError(
      'no-way-back',
      'the root token is no longer valid, and break-glass access without it has not been verified',
      {
        hint:
          'The root token was revoked outside this ceremony. The cluster holds no data yet: stop all peers, wipe their storage, start them and ' +
          'run the ceremony again in a new folder.',
      },
    );
  }

  /** Discards the token from memory after its revocation. */
  close(): void {
    this.#session?.close();
    this.#session = undefined;
    this.#isRevoked = true;
  }
}
