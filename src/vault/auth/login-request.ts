import { QuorateError } from '../../core/errors.ts';
import type { VaultRequestOptions, ClusterSession, Peer, VaultResponse, PeerSession } from '../cluster/peer.ts';
import { parseAuthResponse } from '../responses/parse.ts';
import { Secret } from '../../core/secret.ts';
import { toResponseError } from '../responses/errors.ts';
import { getVaultCliName } from '../cluster/detect-vault-or-bao-cli.ts';
import { retryTransientErrors } from '../http/retry-transient.ts';

/** A session, and what the server says about its token. */
export interface LoginResult {
  readonly session: PeerSession;
  /** Names the token without being it; undefined for batch tokens, which have none. */
  readonly accessor: string | undefined;
  readonly policies: readonly string[];
  /** Whether the token was made by this login, and is quorate's to revoke; one that was given is somebody else's. */
  readonly own: boolean;
}

/** A login on a cluster. */
export interface ClusterLoginResult extends LoginResult {
  readonly session: ClusterSession;
}

/** What a server's refusal of a login means, for those that a method knows; undefined for all others. */
export type LoginFailureExplainer = (
  reply: VaultResponse,
) => QuorateError | undefined | Promise<QuorateError | undefined>;

/**
 * Sends a login request, and opens a session with the token that comes back. A proxy's 502, 503 or 504 is retried; if
 * the first request used up a secret ID, the retry is denied.
 * @throws QuorateError what `understand` makes of a refusal; else `denied` for refused credentials, `server-unsupported`
 * for a wanted second factor, `sealed`, `not-ready` (a standby that knows no leader), `server-error`.
 */
export async function sendLoginRequest(
  peer: Peer,
  path: string,
  body: Readonly<Record<string, unknown>>,
  options: VaultRequestOptions,
  understand: LoginFailureExplainer = () => undefined,
): Promise<LoginResult> {
  const anonymous = peer.session();
  const reply = await retryTransientErrors(() => anonymous.request('POST', path, body, options), options, 0);
  if (reply.status !== 200)
    throw findNoActiveNodeError(peer, reply) ?? (await understand(reply)) ?? toLoginError(peer, path, reply);
  const auth = parseAuthResponse(reply.body);
  if (auth === undefined) {
    throw new QuorateError('server-unsupported', `${peer.name} returned no token for ${path}`, {
      hint: 'The server may require MFA, which quorate does not support: log in with bao, and use that token.',
    });
  }
  const token = Secret.fromText(auth.token);
  try {
    const session = peer.session(token);
    return { session, accessor: auth.accessor || undefined, policies: auth.policies, own: true };
  } finally {
    token.wipe();
  }
}

/** A standby that has nobody to pass a request on to, for the seconds that an election takes (both servers). */
export function findNoActiveNodeError({ name }: Peer, { status, errors }: VaultResponse): QuorateError | undefined {
  const away = status >= 500 && errors.some((line) => /not active|no active|leader|standby/i.test(line));
  if (!away) return undefined;
  return new QuorateError('not-ready', `cannot log in: ${name} finds no active node`, {
    hint: 'An election takes a few seconds, unless too many peers are offline. Run quorate status.',
  });
}

function toLoginError(peer: Peer, path: string, reply: VaultResponse): QuorateError {
  const says = (text: RegExp): boolean => reply.errors.some((line) => text.test(line));
  if (reply.status === 400 && says(/\binvalid\b.*\b(id|password|credential)/i)) {
    return new QuorateError('denied', `${peer.name} refused the credentials for ${path}`, {
      hint: 'Check that the credentials are correct, and not used up or expired.',
    });
  }
  if (says(/CIDR/)) {
    return new QuorateError('denied', `${peer.name} does not allow login at ${path} from this machine's address`, {
      hint: "Run the command from a network in the role's bound CIDRs, or add this network to them.",
    });
  }
  if (reply.status === 403) {
    return new QuorateError('denied', `${peer.name} denied POST ${path}: ${reply.errors.join('; ')}`, {
      hint: `Check that the auth method is enabled at this mount, in this namespace: ${getVaultCliName()} auth list.`,
    });
  }
  return toResponseError(peer.name, `POST ${path}`, reply);
}
