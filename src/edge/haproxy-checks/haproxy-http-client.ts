import { rethrowUnexpected, QuorateError } from '../../core/errors.ts';
import type { Secret } from '../../core/secret.ts';
import { readPath } from '../../vault/api/node-vault-commands.ts';
import { isRecord } from '../../vault/responses/field-reader.ts';
import type { VaultResponse } from '../../vault/cluster/peer.ts';
import { parseLeaderStatus } from '../../vault/responses/parse.ts';
import type { PeerSettings } from '../../vault/cluster/peer-settings.ts';
import { HttpTransport } from '../../vault/http/transport.ts';
import { sanitiseServerLines, sanitiseServerText } from '../../vault/responses/sanitise.ts';
import { PEER_NAME_HEADER } from '../listener-stanzas.ts';

/** Longer than HAProxy's connect timeout with its three retries. */
const TIMEOUT_MS = 15_000;

interface Probe {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly token?: Secret;
  readonly body?: string;
}

interface ProbeReply extends VaultResponse {
  /** The peer whose listener responded. Undefined for HAProxy's own response, or a listener without the header. */
  readonly peer: string | undefined;
}

/** The server that a frontend reached. */
export interface RespondingPeer {
  readonly peer: string | undefined;
  readonly isActive: boolean;
}

/**
 * A connection to one frontend. Unlike a session, it sends paths and headers exactly as given, returns HAProxy's
 * rejections as responses, and never retries or fails over.
 */
export class HaproxyFrontendClient {
  readonly name: string;
  /** The number of requests so far. */
  requests = 0;
  readonly #transport: HttpTransport;
  readonly #namespace: string | undefined;
  readonly #signal: AbortSignal;

  constructor(settings: PeerSettings, signal: AbortSignal) {
    this.name = settings.name;
    this.#transport = new HttpTransport(settings);
    this.#namespace = settings.namespace;
    this.#signal = signal;
  }

  /**
   * Sends one request.
   * @returns the response, or the error if there was none.
   * @throws QuorateError `cancelled`.
   */
  async send(path: string, { method = 'GET', headers, token, body }: Probe = {}): Promise<ProbeReply | QuorateError> {
    this.requests += 1;
    try {
      const reply = await this.#transport.request({
        method,
        target: `${this.#transport.address.base}/v1/${path}`,
        headers: { 'X-Vault-Request': 'true', 'User-Agent': 'quorate', ...this.#authenticate(token), ...headers },
        ...(body === undefined ? {} : { body: Buffer.from(body) }),
        repeatable: false,
        timeout: TIMEOUT_MS,
        signal: this.#signal,
      });
      const parsed = parseBody(reply.body);
      const peer = reply.headers[PEER_NAME_HEADER.toLowerCase()];
      return {
        status: reply.status,
        body: parsed,
        errors: sanitiseServerLines(isRecord(parsed) ? parsed['errors'] : undefined),
        peer: typeof peer === 'string' ? cleanName(peer) : undefined,
      };
    } catch (error) {
      rethrowUnexpected(error);
      return error;
    }
  }

  /**
   * Identifies the peer with `sys/leader`, which a standby answers without forwarding.
   * @returns the peer, or the reason why no server responded.
   */
  async identify(): Promise<RespondingPeer | string> {
    const reply = await this.send(readPath('leader'));
    if (reply instanceof QuorateError || reply.status !== 200) return describeHaproxyResponse(reply);
    try {
      return { peer: reply.peer, isActive: parseLeaderStatus(this.name, reply.body).isSelf };
    } catch (error) {
      rethrowUnexpected(error);
      return error.message;
    }
  }

  /** Closes the connection. The next request opens a new one, for which HAProxy chooses a server again. */
  close(): void {
    this.#transport.close();
  }

  #authenticate(token: Secret | undefined): Readonly<Record<string, string>> {
    if (token === undefined) return {};
    const namespace = this.#namespace === undefined ? {} : { 'X-Vault-Namespace': this.#namespace };
    return { 'X-Vault-Token': token.exposeText(), ...namespace };
  }
}

export function describeHaproxyResponse(reply: VaultResponse | QuorateError): string {
  if (reply instanceof QuorateError) return reply.message;
  return `status ${reply.status}${reply.errors.length === 0 ? '' : ` (${reply.errors.join('; ')})`}`;
}

export const hasHttpStatus = (reply: VaultResponse | QuorateError, status: number): boolean =>
  !(reply instanceof QuorateError) && reply.status === status;

/** Reports whether a probe got no response, was rate-limited or found no available server, and so proves nothing. */
export const isInconclusiveResponse = (reply: VaultResponse | QuorateError): boolean =>
  reply instanceof QuorateError || [429, 502, 503, 504].includes(reply.status);

/** Sanitises a peer name. `sanitiseServerText` alone would redact a long name that contains digits. */
const cleanName = (text: string): string => (/^[\w.-]{1,64}$/.test(text) ? text : sanitiseServerText(text));

/**
 * Parses a JSON body, or returns null for HAProxy's HTML error pages. Wipes the bytes, because a token lookup's
 * response contains the token.
 */
function parseBody(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(new TextDecoder().decode(bytes));
  } catch {
    return null;
  } finally {
    bytes.fill(0);
  }
}
