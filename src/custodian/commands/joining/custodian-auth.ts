import type { ConnectedCluster } from '../../../cli/connect-cluster.ts';
import type { CeremonyAdminSession, CommandContext } from '../../../cli/command-context.ts';
import { rethrowUnexpected, QuorateError } from '../../../core/errors.ts';
import type { Secret } from '../../../core/secret.ts';
import type { LoginResult } from '../../../vault/auth/login-request.ts';
import type { Peer } from '../../../vault/cluster/peer.ts';
import { allowsUnauthenticatedAccess } from '../../../vault/auth/unauthenticated-access.ts';
import type { CeremonyInvitation } from '../../../ceremony-protocol/messages/invitation.ts';
import {
  unwrapCustodianTokenFile,
  parseUnwrappedCustodianToken,
} from '../../../ceremony-protocol/tickets/unwrap-custodian-token.ts';
import { getRequestedKeyOperationKind } from '../../../ceremony-protocol/messages/custodian-task.ts';
import type { JoiningCustodian } from './identify-custodian.ts';

/** The reviewed quorate.yaml usually names the administrator's credential, which custodians do not have. */
const MISSING_CREDENTIAL_CODES = new Set<string>(['token-missing', 'file-missing']);

/**
 * Authenticates a custodian's machine when a server first requires a token. Uses the ticket file, else the ticket in
 * the invitation, else `auth` in the custodian's quorate.yaml. Each ticket is unwrapped or decrypted only once.
 */
export class CustodianAuthenticator {
  readonly #context: CommandContext;
  readonly #participant: JoiningCustodian;
  readonly #ticketFile: string | undefined;
  readonly #configuredLogin: CeremonyAdminSession;
  /** Tokens, keyed by ticket file or ciphertext. */
  readonly #tokens = new Map<string, Promise<Secret>>();

  constructor(context: CommandContext, cluster: ConnectedCluster, participant: JoiningCustodian, ticketFile?: string) {
    this.#context = context;
    this.#participant = participant;
    this.#ticketFile = ticketFile;
    this.#configuredLogin = context.heldLogin(cluster);
  }

  async login(peer: Peer, invitation: CeremonyInvitation): Promise<LoginResult> {
    const withToken = (token?: Secret): LoginResult => ({
      accessor: undefined,
      policies: [],
      own: false,
      session: peer.session(token),
    });
    const purpose = getRequestedKeyOperationKind(invitation.task);
    if (purpose !== undefined && (await allowsUnauthenticatedAccess(peer, purpose, this.#context.signal)))
      return withToken();
    const file = this.#ticketFile;
    if (file !== undefined) {
      const owner = { ceremony: invitation.ceremony, custodian: this.#participant.name };
      return withToken(await this.#openOnce(file, () => unwrapCustodianTokenFile(peer, file, owner)));
    }
    let ticketError: QuorateError | undefined;
    try {
      const token = await this.openEnclosedTicket(invitation);
      if (token !== undefined) return withToken(token);
    } catch (error) {
      rethrowUnexpected(error);
      if (error.code !== 'share-undecryptable' && error.code !== 'program-missing') throw error;
      ticketError = error;
    }
    return this.#logInWithConfiguredAuth(peer, ticketError);
  }

  hasEnclosedTicket(invitation: CeremonyInvitation): boolean {
    return this.#findCiphertext(invitation) !== undefined;
  }

  /** Returns the token of the custodian's ticket in the invitation, if it has one. `end` wipes it. */
  async openEnclosedTicket(invitation: CeremonyInvitation): Promise<Secret | undefined> {
    const { name, keys } = this.#participant;
    const ciphertext = this.#findCiphertext(invitation);
    if (ciphertext === undefined) return undefined;
    return this.#openOnce(ciphertext, async () =>
      parseUnwrappedCustodianToken(await keys.decrypt(Buffer.from(ciphertext)), invitation.ceremony, name),
    );
  }

  /**
   * Wipes the tickets and revokes the custodian's own token.
   * @returns the accessors of tokens that may still be valid.
   */
  async end(): Promise<readonly string[]> {
    for (const result of await Promise.allSettled(this.#tokens.values())) {
      if (result.status === 'fulfilled') result.value.wipe();
    }
    return this.#configuredLogin.end();
  }

  #findCiphertext({ tickets }: CeremonyInvitation): string | undefined {
    return tickets?.find(({ holder }) => holder === this.#participant.name)?.ciphertext;
  }

  #openOnce(id: string, open: () => Promise<Secret>): Promise<Secret> {
    const tokenPromise = this.#tokens.get(id) ?? open();
    this.#tokens.set(id, tokenPromise);
    // Do not cache a failure, such as an unreachable server.
    tokenPromise.catch(() => this.#tokens.delete(id));
    return tokenPromise;
  }

  async #logInWithConfiguredAuth(peer: Peer, ticketError: QuorateError | undefined): Promise<LoginResult> {
    try {
      return await this.#configuredLogin.login(peer);
    } catch (error) {
      rethrowUnexpected(error);
      if (!MISSING_CREDENTIAL_CODES.has(error.code)) throw error;
      if (ticketError !== undefined) {
        const message = `your ticket (Vault token) in the invitation cannot be decrypted: ${ticketError.message}`;
        throw new QuorateError(ticketError.code, message, { hint: ticketError.hint });
      }
      throw new QuorateError(
        'token-missing',
        'the server requires a Vault token, and the ceremony invitation has none (no ticket) for you',
        {
          hint: 'Ask the administrator for a ticket (temporary Vault token) and pass it with --ticket, or configure your own auth method under auth in quorate.yaml.',
        },
      );
    }
  }
}
