import { isQuorateError, QuorateError } from '../../../core/errors.ts';
import { readPath } from '../../../vault/api/commands.ts';
import type { PeerSession } from '../../../vault/cluster/peer.ts';
import { parseTokenLookup } from '../../../vault/responses/parse.ts';
import type { CeremonyContext } from '../../engine/ceremony-kind.ts';
import { requireActivePeer } from '../../cluster/active-node.ts';
import { isBreakGlassVerified } from './verify-break-glass-access.ts';
import { readRootToken } from './initialise.ts';
import type { InitScript } from './script.ts';

/**
 * The root token for one session: decrypted by the administrator when it is first needed, held until it is revoked.
 * After a resume it may be revoked already, which only the server can tell.
 */
export class RootTokenSession {
  readonly #script: InitScript;
  #session: PeerSession | undefined;
  #accessor = '';
  #gone = false;

  constructor(script: InitScript) {
    this.#script = script;
  }

  /** The accessor, by which the record names the token; known after `session`. */
  get accessor(): string {
    return this.#accessor;
  }

  /**
   * A session with the root token on the active peer.
   * @throws QuorateError `denied` when the token is gone: see `gone` for asking.
   */
  async session(run: CeremonyContext): Promise<PeerSession> {
    if (this.#session !== undefined) return this.#session;
    if (this.#gone) throw new QuorateError('denied', 'the root token has already been revoked');
    const peer = await requireActivePeer(run);
    const message = await readRootToken(this.#script, run);
    const token = await run.people.decrypt('the root token', message, this.#script['root-token']?.pgp.fingerprint);
    try {
      const session = peer.session(token);
      const look = await session.read(readPath('tokenLookupSelf'), { signal: run.signal });
      this.#accessor = parseTokenLookup(peer.name, look).accessor;
      this.#session = session;
      return session;
    } catch (error) {
      if (isQuorateError(error, 'denied')) this.#gone = true;
      throw error;
    } finally {
      token.wipe();
    }
  }

  /** Whether the server no longer knows the token. */
  async gone(run: CeremonyContext): Promise<boolean> {
    if (this.#gone) return true;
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
   * Whether nothing is left to do with the token: it is gone, after another login had shown the way back in.
   * @throws QuorateError `no-way-back` when it is gone and none has.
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

  /** Forgets the token here, after it was revoked. */
  close(): void {
    this.#session?.close();
    this.#session = undefined;
    this.#gone = true;
  }
}
