import { readFileSync } from 'node:fs';
import { Agent, request, type RequestOptions } from 'node:https';
import { createSecureContext } from 'node:tls';
import { omitUndefined } from '../../src/core/omit-undefined.ts';
import type { HttpOptions, HttpReply } from './http.ts';

/** What a client shows of itself. */
export interface Identity {
  readonly cert: string;
  readonly key: string;
}

interface Ask extends Pick<HttpOptions, 'token' | 'body'> {
  readonly address: string;
  /** An address of this machine: all of 127.0.0.0/8 are. */
  readonly from: string;
  readonly path: string;
  /** Default: POST where there is a body, else GET. */
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** On the connection of the request before, else on a new one. */
  readonly kept?: boolean;
  /** Milliseconds. */
  readonly patience?: number;
}

/** A client that comes from whatever address each request says. */
export function clientOf(caFile: string, identity?: Identity): (ask: Ask) => Promise<HttpReply> {
  const secureContext = createSecureContext({ ca: readFileSync(caFile), ...identity });
  const keeping = new Agent({ keepAlive: true, maxSockets: 1, secureContext });
  const passing = new Agent({ secureContext, maxCachedSessions: 0 });
  return ({ address, from, path, token, body, method, headers, kept = false, patience = 30_000 }) =>
    send(
      address,
      {
        // As it is: an address would be put right.
        path: `/v1/${path}`,
        method: method ?? (body === undefined ? 'GET' : 'POST'),
        agent: kept ? keeping : passing,
        localAddress: from,
        timeout: patience,
        headers: {
          'Content-Type': 'application/json',
          ...headers,
          ...omitUndefined({ 'X-Vault-Token': token }),
        },
      },
      body,
    );
}

function send(url: string, options: RequestOptions, body: unknown): Promise<HttpReply> {
  return new Promise((resolve, reject) => {
    const sent = request(url, options, (reply) => {
      const chunks: Buffer[] = [];
      reply.on('data', (chunk: Buffer) => chunks.push(chunk));
      reply.on('error', reject);
      reply.on('end', () => {
        const text = Buffer.concat(chunks).toString();
        // What the proxy itself says is no JSON.
        const isJson = text !== '' && reply.headers['content-type'] === 'application/json';
        resolve({ status: reply.statusCode ?? 0, body: isJson ? JSON.parse(text) : null });
      });
    });
    sent.on('timeout', () => sent.destroy(new Error(`no reply to ${options.path ?? ''}`)));
    sent.on('error', reject);
    sent.end(body === undefined ? undefined : JSON.stringify(body));
  });
}

/** One request on a connection of its own. */
export const callFrom = (
  from: string,
  { address, caFile }: { readonly address: string; readonly caFile: string },
  method: string,
  path: string,
  options: HttpOptions = {},
): Promise<HttpReply> => clientOf(caFile)({ ...options, address, from, method, path });
