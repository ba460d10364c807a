import { rethrowUnexpected, QuorateError } from '../../core/errors.ts';
import type { Secret } from '../../core/secret.ts';
import { readPath } from '../../vault/api/commands.ts';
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
  /** The peer whose listener answered; undefined for HAProxy's own reply, or a listener without the header. */
  readonly peer: string | undefined;
}

/** The server that a frontend reached. */
export interface RespondingPeer {
  readonly peer: string | undefined;
  readonly isActive: boolean;
}

/**
 * A connection to one frontend. Unlike a session it sends paths and headers exactly as given, returns HAProxy's
 * refusals as replies, and never retries or tries another peer.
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

  /** @returns the error if there was no reply. @throws QuorateError `cancelled`. */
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

  /** Asks `sys/leader`, which a standby answers without forwarding. @returns the reason if no server answered. */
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

  /** The next request opens a new connection, for which HAProxy chooses a server again. */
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

/** `sanitiseServerText` alone would strike out a long name that has digits. */
const cleanName = (text: string): string => (/^[\w.-]{1,64}$/.test(text) ? text : sanitiseServerText(text));

/** Wipes the bytes: the reply to a token look-up contains the token. HAProxy's error pages are not JSON. */
function parseBody(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(new TextDecoder().decode(bytes));
  } catch {
    return null;
  } finally {
    bytes.fill(0);
  }
}
