import { apiCall } from '../api/node-vault-commands.ts';
import { isLegacyKeyShareEndpoint, type ProductSpecificEndpointName } from '../cluster/server-product.ts';
import type { Peer } from '../cluster/peer.ts';
import { toResponseError } from '../responses/errors.ts';

/**
 * Reports whether the server accepts shares for an operation without a token. HashiCorp Vault does before 2.0, and
 * later with `enable_unauthenticated_access`. OpenBao does on the paths that precede `sys/rotate/root` and
 * `sys/generate-root-token`. Namespaces always require a token.
 * @throws QuorateError as a request does; `server-error`.
 */
export async function allowsUnauthenticatedAccess(
  peer: Peer,
  purpose: ProductSpecificEndpointName,
  signal?: AbortSignal,
): Promise<boolean> {
  if (peer.namespace !== '') return false;
  const endpoint = await peer.endpoint(purpose);
  if (!isLegacyKeyShareEndpoint(endpoint)) return false;
  const command = purpose === 'generate-root' ? 'readRootAttempt' : 'readRotationStatus';
  const [method, path] = apiCall(command, { operation: endpoint });
  const anonymous = peer.session();
  const response = await anonymous.request(method, path, undefined, { signal });
  // Without a token: 403, on some releases 400 `missing client token`.
  if (response.status === 403 || response.errors.some((line) => line.includes('missing client token'))) return false;
  // A seal without recovery keys returns 400, even without a token.
  if (response.status === 200 || response.status === 400) return true;
  throw toResponseError(peer.name, `GET ${path}`, response);
}
