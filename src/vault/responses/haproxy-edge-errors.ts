import { QuorateError } from '../../core/errors.ts';
import type { VaultResponse } from '../cluster/peer.ts';

/** The errors of HAProxy's `clients` frontend. Deployed proxies send these exact texts, so they must not change. */
export const HAPROXY_ERROR_TEXTS = {
  unlistedPath: 'the edge does not let this path through',
  ambiguousPath: 'this path is not written plainly',
  certificateLimit: 'too many requests with this certificate',
  addressLimit: 'too many requests from this address',
  noActiveNode: 'the edge finds no active node',
} as const;

/** Returns the error for a request that the `clients` frontend refused, or undefined for any other reply. */
export function findHaproxyRejectionError(
  method: string,
  path: string,
  { status, errors }: VaultResponse,
): QuorateError | undefined {
  const [text] = errors;
  const messagePrefix = `the HAProxy frontend "clients" refused ${method} ${path}`;
  if (status === 403 && text === HAPROXY_ERROR_TEXTS.unlistedPath) {
    return new QuorateError('edge-refused', `${messagePrefix}: the path is not on its allowlist`, {
      hint: 'In quorate.yaml, add the path to clients.paths under edge (for an auth method: limits.logins.paths), run quorate deploy haproxy, and reload HAProxy with the new haproxy.cfg.',
    });
  }
  if (status === 400 && text === HAPROXY_ERROR_TEXTS.ambiguousPath) {
    return new QuorateError('edge-refused', `${messagePrefix}: the path is ambiguous`, {
      hint: "Use a path without a backslash, or connect to the active node's HAProxy frontend.",
    });
  }
  return undefined;
}

/** Whether a rate limit of the `clients` frontend refused the request, rather than a server's quota. */
export const isHaproxyRateLimitResponse = ({ errors: [text] }: Pick<VaultResponse, 'errors'>): boolean =>
  text === HAPROXY_ERROR_TEXTS.certificateLimit || text === HAPROXY_ERROR_TEXTS.addressLimit;
