import { retry } from '../../core/retry.ts';
import type { VaultRequestOptions, VaultResponse } from '../cluster/peer.ts';
import { isUnmountedPathResponse } from '../responses/errors.ts';

/** Covers an election and a load balancer's health checks after it. */
const GATEWAY_TIMEOUT_MS = 15_000;
/** Short, because a mistyped address fails in the same way. */
export const CONNECT_TIMEOUT_MS = 2_000;

/** How long a standby may take to load a new namespace's mounts. An idle machine needs under a second. */
const NAMESPACE_LOAD_TIMEOUT_MS = 10_000;

/** Whether a load balancer, proxy or agent answered in the server's place. The server may have handled the request. */
export const isGatewayError = ({ status, errors }: Pick<VaultResponse, 'status' | 'errors'>): boolean =>
  status === 502 ||
  status === 504 ||
  (status === 503 && !errors.some((line) => line.includes('sealed'))) ||
  (status === 500 && errors.some((line) => /failed to get the response|error during api proxy/i.test(line)));

/** Whether the active node lost its leadership while it handled the request. */
const isInterrupted = ({ status, errors }: VaultResponse): boolean =>
  status === 500 && errors.some((line) => /leadership (?:lost|transfer)|node is not the leader/i.test(line));

/**
 * Sends a request that is safe to repeat, and retries it through a failover.
 * @param connectTimeoutMs the time for which an unreachable server is retried; 0 if the caller tries other peers.
 * @returns the last reply. @throws QuorateError as `send`.
 */
export function retryTransientErrors(
  send: () => Promise<VaultResponse>,
  { timeout, signal }: VaultRequestOptions,
  connectTimeoutMs = CONNECT_TIMEOUT_MS,
): Promise<VaultResponse> {
  return retry(send, {
    timeoutMs: Math.min(GATEWAY_TIMEOUT_MS, timeout ?? Infinity),
    firstDelayMs: 200,
    maxDelayMs: 2_000,
    retryResult: (response) => isGatewayError(response) || isInterrupted(response),
    retryError: ({ code }, elapsedMs) => code === 'server-unreachable' && elapsedMs < connectTimeoutMs,
    signal,
  });
}

/** Whether a path is below a mount that every namespace has. */
export const isBuiltInMountPath = (path: string): boolean => /^(?:sys|auth\/token|identity|cubbyhole)\//.test(path);

/**
 * Sends a request to a built-in path of a namespace. A standby knows a new namespace before it has loaded the mounts,
 * and routes nothing in between (OpenBao 2.7.2). A request that was not routed had no effect, so writes are retried too.
 * @returns the last reply. @throws QuorateError as `send`.
 */
export function retryUntilMountIsReady<R extends VaultResponse>(
  send: () => Promise<R>,
  options: VaultRequestOptions = {},
): Promise<R> {
  return retry(send, {
    timeoutMs: Math.min(NAMESPACE_LOAD_TIMEOUT_MS, options.timeout ?? Infinity),
    firstDelayMs: 50,
    maxDelayMs: 500,
    retryResult: isUnmountedPathResponse,
    signal: options.signal,
  });
}
