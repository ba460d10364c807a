import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { apiCall, endpointPath } from '../api/node-vault-commands.ts';
import { ResponseFieldReader } from '../responses/field-reader.ts';
import { findNoActiveNodeError } from './login-request.ts';
import type { VaultRequestOptions, Peer, VaultResponse } from '../cluster/peer.ts';
import { unwrapResponseData } from '../responses/parse.ts';
import { Secret } from '../../core/secret.ts';
import { toResponseError, isWrappingTokenRejected } from '../responses/errors.ts';

const LOOKUP = endpointPath('lookUpWrappingToken');
const UNWRAP = endpointPath('unwrap');

/**
 * Unwraps a secret ID, which works only once. First looks up the wrapping token's creation path, which does not consume
 * it, because an attacker who unwrapped the original could have substituted another.
 * @returns the secret ID, which the caller wipes.
 * @throws QuorateError `login-wrap-opened` (the token is no longer valid, or was not created by the AppRole method at
 * `mount`); `outcome-unknown` if the unwrap request got no response; otherwise as `toResponseError`.
 */
export async function unwrapSecretId(
  peer: Peer,
  wrappingToken: Secret,
  mount: string,
  options: VaultRequestOptions,
): Promise<Secret> {
  const anonymous = peer.session();
  const lookup = apiCall('lookUpWrappingToken');
  const lookupResponse = await anonymous.request(...lookup, { token: wrappingToken }, { ...options, repeatable: true });
  if (isWrappingTokenRejected(lookupResponse))
    throw unusableWrappingTokenError('the wrapping token is no longer valid');
  if (lookupResponse.status !== 200)
    throw findNoActiveNodeError(peer, lookupResponse) ?? toWrappingRequestError(peer, LOOKUP, lookupResponse);
  const path = new ResponseFieldReader(unwrapResponseData(lookupResponse.body)).textIfAny('creation_path') ?? '';
  if (!isSecretIdPath(path, mount))
    throw unusableWrappingTokenError(`the wrapping token was not created for a secret ID of auth/${mount}`);
  const session = peer.session(wrappingToken);
  try {
    const response = await unwrap(session, options);
    if (isWrappingTokenRejected(response)) throw unusableWrappingTokenError('another client has just unwrapped it');
    if (response.status !== 200) throw toWrappingRequestError(peer, UNWRAP, response);
    const secretId = new ResponseFieldReader(unwrapResponseData(response.body)).textIfAny('secret_id');
    if (secretId === undefined || secretId === '')
      throw unusableWrappingTokenError('the unwrapped response contains no secret ID');
    return Secret.fromText(secretId);
  } finally {
    session.close();
  }
}

async function unwrap(
  session: ReturnType<Peer['session']>,
  options: VaultRequestOptions,
): ReturnType<typeof session.request> {
  const state = { sent: false };
  const onSent = (): void => {
    state.sent = true;
  };
  try {
    return await session.request(...apiCall('unwrap'), {}, { ...options, onSent });
  } catch (error) {
    if (!state.sent || !isQuorateError(error) || error.code === 'bug') throw error;
    throw new QuorateError('outcome-unknown', 'the request to unwrap the secret ID was sent, but no response arrived', {
      hint: 'The secret ID may have been unwrapped and lost: destroy it on the server, and issue a new one.',
    });
  }
}

/** Converts a failure that says nothing about the wrapping token. */
function toWrappingRequestError(peer: Peer, path: string, response: VaultResponse): QuorateError {
  const hint = response.status === 403 ? `Check that the proxy in front of the server allows ${path}.` : undefined;
  return toResponseError(peer.name, `POST ${path}`, response, hint);
}

/** Matches `auth/MOUNT/role/NAME/secret-id`. The creation path omits the namespace (OpenBao 2.7.2). */
function isSecretIdPath(path: string, mount: string): boolean {
  const prefix = `auth/${mount}/role/`;
  return path.startsWith(prefix) && /^[^/]+\/secret-id$/.test(path.slice(prefix.length));
}

function unusableWrappingTokenError(reason: string): QuorateError {
  return new QuorateError('login-wrap-opened', `the wrapped secret ID cannot be used: ${reason}`, {
    hint: "Unless the wrapping token expired or an earlier run unwrapped it, treat the secret ID as stolen: destroy the role's secret IDs, search the audit log for sys/wrapping/unwrap, and issue a new secret ID.",
  });
}
