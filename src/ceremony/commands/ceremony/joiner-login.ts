import { openTicket } from '../../remote/joining/ticket.ts';
import type { CeremonyLogin, Context } from '../../../cli/context.ts';
import { isQuorateError, QuorateError } from '../../../core/errors.ts';
import type { Secret } from '../../../core/secret.ts';
import type { Purpose } from '../../../vault/flavour.ts';
import type { Peer } from '../../../vault/peer.ts';
import { isOpenToAnybody } from '../../../vault/unauthenticated.ts';
import type { ConnectedCluster } from '../../../cli/connect-cluster.ts';

/** Whose ticket it is, for which ceremony. */
interface JoinerLogin {
  readonly ticket?: string;
  readonly ceremony: string;
  readonly custodian: string;
  /** What the share is for, where that is no seal. */
  readonly purpose?: Purpose | undefined;
}

/**
 * How a custodian's machine logs in: by their ticket, else as their quorate.yaml says, when a server first wants it.
 * Some servers take shares from anybody. A ticket is opened once, however many peers are asked with it.
 */
export function joinerLogin(
  context: Context,
  cluster: ConnectedCluster,
  { ticket, ceremony, custodian, purpose }: JoinerLogin,
): CeremonyLogin {
  const held = context.heldLogin(cluster);
  let opened: Promise<Secret> | undefined;
  return {
    async login(peer: Peer) {
      const nobody = { accessor: undefined, policies: [], own: false };
      if (purpose !== undefined && (await isOpenToAnybody(peer, purpose, context.signal))) {
        return { ...nobody, session: peer.session() };
      }
      if (ticket !== undefined) {
        opened ??= openTicket(peer, ticket, { ceremony, custodian });
        return { ...nobody, session: peer.session(await opened) };
      }
      try {
        return await held.login(peer);
      } catch (error) {
        if (!isQuorateError(error, 'token-missing')) throw error;
        throw new QuorateError('token-missing', 'this server takes shares for that from a login only', {
          hint: 'Name the ticket that the administrator issued to you with --ticket, or describe a login of yours under auth in quorate.yaml.',
        });
      }
    },
    async end() {
      await opened?.then(
        (token) => {
          token.wipe();
        },
        () => undefined,
      );
      return held.end();
    },
  };
}
