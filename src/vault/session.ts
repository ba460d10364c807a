import { createHash } from 'node:crypto';
import type { Call, ServerReply, VaultClient } from './client.ts';
import { isWholeListRequest, readAllPages } from './list-pages.ts';
import { encodePath } from './paths.ts';
import type { CallOptions, Method, Peer, Reply, Session } from './peer.ts';
import { dataOf, readKeys } from './responses.ts';
import type { Secret } from '../core/secret.ts';
import { refusal } from './refusal.ts';
import { isBuiltInPath, retryUntilMounted } from './transient.ts';

/** For downloads and uploads. */
const STREAM_TIMEOUT = 3_600_000;

/** What a session needs of the peer it belongs to. */
interface SessionHost {
  readonly peer: Peer;
  readonly client: Pick<VaultClient, 'call'>;
  /** Resolves where namespaces exist. @throws QuorateError `server-unsupported`. */
  readonly proveNamespaces: (options?: CallOptions) => Promise<void>;
}

/**
 * A session that owns `token` (none for a login's own request). Sessions in other namespaces share the token:
 * closing one closes all.
 */
export function openSession(host: SessionHost, token: Secret | undefined, namespace: string | undefined): Session {
  const { peer, client } = host;
  const inner = namespace === undefined ? '' : namespace.replace(/^\/+|\/+$/g, '');

  const request = async (method: Method, path: string, body?: unknown, options?: CallOptions): Promise<ServerReply> => {
    if (inner !== '') await host.proveNamespaces(options);
    const call: Call = { ...options, method, path, body, token, namespace: inner };
    const send = (): Promise<ServerReply> =>
      isWholeListRequest(method, options)
        ? readAllPages(peer.name, path, (query) => client.call({ ...call, query: { ...call.query, ...query } }))
        : client.call(call);
    return inner !== '' && isBuiltInPath(path) ? retryUntilMounted(send, options) : send();
  };

  /** Sent once, and hashed by whoever asks. */
  const stream = async (
    method: 'GET' | 'POST',
    path: string,
    options: CallOptions | undefined,
    way: Pick<Call, 'sink' | 'source'>,
  ): Promise<void> => {
    if (inner !== '') await host.proveNamespaces(options);
    const common = { method, path, token, namespace: inner, repeatable: false };
    success(peer.name, method, path, await client.call({ timeout: STREAM_TIMEOUT, ...options, ...common, ...way }));
  };

  return {
    peer,
    ...callsOf(() => peer.name, request),
    async download(path, sink, options) {
      const hash = createHash('sha256');
      let size = 0;
      await stream('GET', path, options, {
        sink: async (chunk) => {
          hash.update(chunk);
          size += chunk.length;
          await sink(chunk);
        },
      });
      return { sha256: hash.digest('hex'), size };
    },
    async upload(path, source, options) {
      const hash = createHash('sha256');
      const chunks = async function* (): AsyncGenerator<Uint8Array> {
        for await (const chunk of source.chunks()) {
          hash.update(chunk);
          yield chunk;
        }
      };
      await stream('POST', path, options, { source: { size: source.size, chunks } });
      return { sha256: hash.digest('hex'), size: source.size };
    },
    inNamespace: (other) => openSession(host, token, other),
    at: (other) => other.session(token),
    close() {
      token?.wipe();
    },
  };
}

/** A session's requests, and what can be said by them in fewer words. `name` is that of the peer that answered. */
export function callsOf(
  name: () => string,
  request: Session['request'],
): Pick<Session, 'request' | 'read' | 'list' | 'write' | 'delete'> {
  return {
    request,
    async read(path, options) {
      const reply = await request('GET', path, undefined, options);
      if (reply.status === 404) return null;
      return dataOf(success(name(), 'GET', path, reply).body);
    },
    async list(path, options) {
      // The same to both servers as the method LIST, which not everything on the way knows.
      const reply = await request('GET', path, undefined, { ...options, query: { list: 'true' } });
      if (reply.status === 404) return [];
      return readKeys(name(), path, success(name(), 'LIST', path, reply).body);
    },
    async write(path, body, options) {
      return dataOf(success(name(), 'POST', path, await request('POST', path, body, options)).body);
    },
    async delete(path, options) {
      success(name(), 'DELETE', path, await request('DELETE', path, undefined, options));
    },
  };
}

/** The reply when it is a success. @throws QuorateError as `refusal` makes it. */
export function success<R extends Pick<Reply, 'status' | 'errors'>>(
  name: string,
  method: Method,
  path: string,
  reply: R,
): R {
  if (reply.status >= 200 && reply.status < 300) return reply;
  throw refusal(name, `${method} ${encodePath(path)}`, reply);
}
