import { QuorateError } from '../../core/errors.ts';
import type { VaultRequestOptions, ClusterSession, Peer, VaultResponse, PeerSession } from '../cluster/peer.ts';
import { parseAuthResponse } from '../responses/parse.ts';
import { Secret } from '../../core/secret.ts';
import { toResponseError } from '../responses/errors.ts';
import { getVaultCliName } from '../cluster/detect-vault-or-bao-cli.ts';
import { retryTransientErrors } from '../http/retry-transient.ts';

/** A session, and its token's properties. */
export interface LoginResult {
  readonly session: PeerSession;
  /** The token's accessor; undefined for batch tokens, which have none. */
  readonly accessor: string | undefined;
  readonly policies: readonly string[];
  /** Whether this login created the token, so that quorate must revoke it. False for a token supplied by the user. */
  readonly own: boolean;
}

/** A login whose session follows the cluster's active node. */
export interface ClusterLoginResult extends LoginResult {
  readonly session: ClusterSession;
}

/** Maps a failed login response to an error specific to the auth method, or to undefined if it is not recognised. */
export type LoginFailureExplainer = (
  response: VaultResponse,
) => QuorateError | undefined | Promise<QuorateError | undefined>;

/**
 * Sends a login request and opens a session with the returned token. A proxy's 502, 503 or 504 is retried; if the first
 * request used up a secret ID, the retry is denied.
 * @throws QuorateError the error from `explainFailure`, if any; otherwise `denied` for rejected credentials,
 * `server-unsupported` if MFA is required, `sealed`, `not-ready` (a standby without an active node), `server-error`.
 */
export async function sendLoginRequest(
  peer: Peer,
  path: string,
  body: Readonly<Record<string, unknown>>,
  options: VaultRequestOptions,
  explainFailure: LoginFailureExplainer = () => undefined,
): Promise<LoginResult> {
  const anonymous = peer.session();
  const response = await retryTransientErrors(() => anonymous.request('POST', path, body, options), options, 0);
  if (response.status !== 200)
    throw (
      findNoActiveNodeError(peer, response) ?? (await explainFailure(response)) ?? toLoginError(peer, path, response)
    );
  const auth = parseAuthResponse(response.body);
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

/** Returns `not-ready` if a standby has no active node to forward to, as during an election (both servers). */
export function findNoActiveNodeError({ name }: Peer, { status, errors }: VaultResponse): QuorateError | undefined {
  const hasNoActiveNode = status >= 500 && errors.some((line) => /not active|no active|leader|standby/i.test(line));
  if (!hasNoActiveNode) return undefined;
  return new QuorateError('not-ready', `cannot log in: ${name} finds no active node`, {
    hint: 'An election takes a few seconds, unless too many peers are offline. Run quorate status.',
  });
}

/** The server itself answered a login with 403, its only response to a disallowed network for cert and JWT roles. */
export class LoginPermissionDeniedError extends QuorateError {}

function toLoginError(peer: Peer, path: string, response: VaultResponse): QuorateError {
  const hasError = (text: RegExp): boolean => response.errors.some((line) => text.test(line));
  if (response.status === 400 && hasError(/\binvalid\b.*\b(id|password|credential)/i)) {
    return new QuorateError('denied', `${peer.name} refused the credentials for ${path}`, {
      hint: 'Check that the credentials are correct, and not used up or expired.',
    });
  }
  const isPermissionDenied = response.status === 403 && hasError(/permission denied/);
  const ErrorClass = isPermissionDenied ? LoginPermissionDeniedError : QuorateError;
  if (hasError(/CIDR/)) {
    return new ErrorClass('denied', `${peer.name} does not allow login at ${path} from this machine's address`, {
      hint: "Run the command from a network in the role's bound CIDRs, or add this network to them.",
    });
  }
  if (response.status === 403) {
    return new ErrorClass('denied', `${peer.name} denied POST ${path}: ${response.errors.join('; ')}`, {
      hint: `Check that the auth method is enabled at this mount, in this namespace: ${getVaultCliName()} auth list.`,
    });
  }
  return toResponseError(peer.name, `POST ${path}`, response);
}
