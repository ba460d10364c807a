import type { ServerAddress } from './address.ts';
import { QuorateError } from '../../core/errors.ts';
import { POD_ERROR_HINTS } from '../kubernetes/error-hints.ts';

interface Reply {
  readonly status: number;
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>;
  readonly body: Uint8Array;
}

/** The message with which Go's server and nginx answer plain HTTP on an HTTPS port. */
const TLS_PORT = /HTTP request (?:was sent )?to (?:an? )?HTTPS (?:server|port)/i;
/** A proxy's 5xx page leaves open whether the server executed the request, so it is treated as a normal response. */
const WEB_PAGE_STATUSES = [200, 401, 403, 404];

/**
 * Rejects a response that cannot come from the API of OpenBao or Vault, and names its likely source.
 * @throws QuorateError `server-response`. The server has not seen the request.
 */
export function assertVaultResponse(name: string, address: ServerAddress, response: Reply, isPod = false): void {
  const { status, headers, body } = response;
  if (status === 400 && address.kind === 'http' && TLS_PORT.test(Buffer.from(body).toString('latin1', 0, 1000))) {
    throw new QuorateError('server-response', `${name} expects https, but the request used http`, {
      hint: isPod ? POD_ERROR_HINTS.hasTls : `Use https in the address: https://${address.authority}${address.base}`,
    });
  }
  if (!WEB_PAGE_STATUSES.includes(status) || !String(headers['content-type']).startsWith('text/html')) return;
  throw new QuorateError(
    'server-response',
    `${name} returned a web page instead of an API response (status ${status})`,
    {
      hint: 'A load balancer, an authenticating proxy or another program responded. Use the address of the OpenBao or Vault server itself.',
    },
  );
}
