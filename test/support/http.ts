import { readFileSync } from 'node:fs';
import { Agent, request } from 'node:https';
import { createSecureContext } from 'node:tls';
import { omitUndefined } from '../../src/core/omit-undefined.ts';
import { atEnd } from './at-end.ts';

export interface HttpReply {
  readonly status: number;
  /** Parsed JSON, or null when there is none. See `at`. */
  readonly body: unknown;
}

/** What is at a place in parsed JSON, undefined where there is nothing: `at(reply.body, 'data', 'keys', 0)`. */
export function at(body: unknown, ...path: readonly (string | number)[]): unknown {
  let value = body;
  for (const key of path) {
    if (typeof value !== 'object' || value === null) return undefined;
    value = (value as Readonly<Record<string | number, unknown>>)[key];
  }
  return value;
}

export interface HttpOptions {
  readonly token?: string;
  readonly body?: unknown;
  readonly namespace?: string;
}

/**
 * One request straight to a server, with nothing of quorate's in between, so that tests check quorate against the
 * server and not against itself. `path` is without `/v1/`.
 */
export function call(
  server: { readonly address: string; readonly caFile: string },
  method: string,
  path: string,
  options: HttpOptions = {},
): Promise<HttpReply> {
  const body = options.body === undefined ? undefined : JSON.stringify(options.body);
  return new Promise((resolve, reject) => {
    const sent = request(
      `${server.address}/v1/${path}`,
      {
        method,
        agent: agentOf(server.caFile),
        timeout: 60_000,
        headers: {
          // Node names no length for a DELETE, and the next request on the connection would begin with this body.
          ...(body === undefined
            ? {}
            : { 'Content-Type': 'application/json', 'Content-Length': Buffer.byteLength(body) }),
          ...omitUndefined({ 'X-Vault-Token': options.token, 'X-Vault-Namespace': options.namespace }),
        },
      },
      (reply) => {
        const chunks: Buffer[] = [];
        reply.on('data', (chunk: Buffer) => chunks.push(chunk));
        reply.on('error', reject);
        reply.on('end', () => {
          const text = Buffer.concat(chunks).toString('utf8');
          resolve({ status: reply.statusCode ?? 0, body: text === '' ? null : JSON.parse(text) });
        });
      },
    );
    sent.on('timeout', () => sent.destroy(new Error(`no reply to ${method} ${path}`)));
    sent.on('error', (error) => {
      // The server had closed the kept connection before it saw this.
      if (sent.reusedSocket && repeatable(method)) resolve(call(server, method, path, options));
      else reject(error);
    });
    sent.end(body);
  });
}

const agents = new Map<string, Agent>();
atEnd(() => {
  for (const agent of agents.values()) agent.destroy();
  agents.clear();
});

/** Whether a request with this method may be sent again when the server closed the kept connection under it. */
export const repeatable = (method: string): boolean => method === 'GET' || method === 'HEAD';

/**
 * The connections of a test to the servers whose CA is in `caFile`. Tests ask thousands of things, and a handshake takes
 * ten times as long as an answer. Servers keep an idle connection for five minutes, this for one: none is closed while a
 * write is on its way there.
 */
export function agentOf(caFile: string): Agent {
  let agent = agents.get(caFile);
  if (agent === undefined) {
    const secureContext = createSecureContext({ ca: readFileSync(caFile) });
    agent = new Agent({ keepAlive: true, timeout: 60_000, secureContext });
    agents.set(caFile, agent);
  }
  return agent;
}
