import { defined } from '../../core/defined.ts';
import { isQuorateError, QuorateError, rethrowBug } from '../../core/errors.ts';
import { apiCall, type ApiCall, readPath } from '../../vault/api/commands.ts';
import type { Purpose } from '../../vault/flavour.ts';
import type { Peer, Session } from '../../vault/peer.ts';
import { refusal } from '../../vault/refusal.ts';
import { serverCli } from '../../vault/server-cli.ts';
import { SealFailure } from '../../vault/seal-failure.ts';
import type { Leadership } from '../leadership.ts';
import { type Share, shareText } from '../share.ts';
import { lookAt, type OperationStatus, readAnswer } from './answers.ts';
import type { Answer, QuorumOperation, QuorumStatus } from './operation.ts';

export type ServerPurpose = Extract<Purpose, 'rotate-root-key' | 'rotate-recovery-key' | 'generate-root'>;

interface Options {
  /** The operation's own; any that runs where it is left out. */
  readonly nonce?: string;
  /** It is the verification of new shares. */
  readonly verifies?: boolean;
  /** Nothing is verified: it takes effect with its last share. */
  readonly vanishes?: boolean;
  /** Looked at before each status: what another peer says would be of another operation. */
  readonly leadership?: Leadership;
}

/**
 * An operation on the peer that leads: `rotate/*` and `generate-root-token` of OpenBao, `rekey/*` and `generate-root` of
 * Vault. All of its state is in that one server's memory.
 */
export class ServerOperation implements QuorumOperation {
  readonly peer: string;
  readonly request: string;
  readonly knowsShares: boolean;
  readonly vanishes: boolean;
  readonly #session: Session;
  readonly #path: string;
  readonly #giveCall: ApiCall<'PUT'>;
  readonly #options: Options;

  private constructor(session: Session, path: string, giveCall: ApiCall<'PUT'>, options: Options) {
    const { verifies = false, vanishes = verifies } = options;
    this.peer = session.peer.name;
    this.request = giveCall.join(' ');
    // A new share that is given twice counts twice (OpenBao 2.7.2).
    this.knowsShares = !verifies;
    this.vanishes = vanishes;
    this.#session = session;
    this.#path = path;
    this.#giveCall = giveCall;
    this.#options = options;
  }

  static async on(session: Session, purpose: ServerPurpose, options: Options = {}): Promise<ServerOperation> {
    const at = { operation: await session.peer.endpoint(purpose) };
    if (options.verifies === true) {
      const verify = apiCall('submitVerificationShare', at);
      return new ServerOperation(session, readPath('readVerificationStatus', at), verify, options);
    }
    const give = apiCall('submitShare', at);
    if (purpose !== 'generate-root') {
      return new ServerOperation(session, readPath('readRotationStatus', at), give, options);
    }
    return new ServerOperation(session, readPath('readRootAttempt', at), give, { ...options, vanishes: true });
  }

  async status(signal: AbortSignal = new AbortController().signal): Promise<QuorumStatus> {
    await this.#options.leadership?.check({ signal });
    const found = await lookAt(this.#session, this.#path);
    const { nonce: own = found?.nonce ?? '' } = this.#options;
    if (found?.nonce !== own) return { state: 'gone', nonce: own, progress: 0, required: found?.required ?? 0 };
    const { nonce, progress, required, verificationNonce } = found;
    return { state: verificationNonce === '' ? 'collecting' : 'complete', nonce, progress, required };
  }

  async give(share: Share, nonce: string): Promise<Answer> {
    const key = shareText(share);
    try {
      return readAnswer(this.peer, await this.#session.request(...this.#giveCall, { key, nonce }));
    } catch (error) {
      if (!isQuorateError(error) || error.code === 'denied' || error.code === 'bug') throw error;
      if (error instanceof SealFailure) throw error;
      return { kind: 'unclear', code: error.code, why: error.message };
    } finally {
      key.wipe();
    }
  }

  async cancel(nonce: string): Promise<void> {
    await cancelOperation(this.#session, this.#path, nonce);
  }
}

/**
 * Cancels the operation with this nonce and no other, and sees that it is gone; a lost reply is settled by that. The
 * verification of new shares begins again with another nonce: what was given of them is dropped, and they stay.
 * @returns what it was right before; undefined where it was not there any more.
 * @throws QuorateError as `lookAt`; `server-error` too where it is still there.
 */
export async function cancelOperation(
  session: Session,
  path: string,
  nonce: string,
  timeout?: number,
): Promise<OperationStatus | undefined> {
  const before = await lookAt(session, path, timeout);
  if (before?.nonce !== nonce) return undefined;
  // Later releases of HashiCorp Vault want the nonce with it; the others do not look.
  const options = defined({ timeout });
  const reply = await session.request('DELETE', path, { nonce }, options).catch((error: unknown) => {
    rethrowBug(error);
    return undefined;
  });
  const after = await lookAt(session, path, timeout);
  if (after?.nonce !== nonce) return before;
  if (reply !== undefined && reply.status >= 300) throw refusal(session.peer.name, `DELETE ${path}`, reply);
  throw new QuorateError('server-error', `${session.peer.name} still holds the operation that was cancelled`);
}

/** How to cancel an operation by hand, for a hint. Vault refuses to cancel a rekey without its nonce. */
export function cancelCommand(peer: Pick<Peer, 'name' | 'address'>, path: string, nonce: string): string {
  if (serverCli() !== 'vault' || !path.startsWith('sys/rekey')) return `DELETE ${path} on ${peer.name} itself`;
  const target = path.startsWith('sys/rekey-recovery-key') ? ' -target=recovery' : '';
  return `vault operator rekey -address=${peer.address}${target} -cancel -nonce=${nonce}`;
}
