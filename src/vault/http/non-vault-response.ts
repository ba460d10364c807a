import type { ServerAddress } from './address.ts';
import { QuorateError } from '../../core/errors.ts';
import { POD_ERROR_HINTS } from '../kubernetes/error-hints.ts';

interface Reply {
  readonly status: number;
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>;
  readonly body: Uint8Array;
}

/** What Go's server and nginx say on a port for https. */
const TLS_PORT = /HTTP request (?:was sent )?to (?:an? )?HTTPS (?:server|port)/i;
/** Pages of proxies for what they could not pass on (5xx) leave open what the server did: those are judged as replies. */
const WEB_PAGE_STATUSES = [200, 401, 403, 404];

/**
 * Refuses what neither OpenBao nor HashiCorp Vault says, and names what does.
 * @throws QuorateError `server-response`. The server has not seen the request.
 */
export function assertVaultResponse(name: string, address: ServerAddress, reply: Reply, isPod = false): void {
  const { status, headers, body } = reply;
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
