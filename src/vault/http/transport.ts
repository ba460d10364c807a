import { type ClientRequest, type IncomingMessage, request as httpRequest, type RequestOptions } from 'node:http';
import { setTimeout as pause } from 'node:timers/promises';
import { type ServerAddress, parseServerAddress } from './address.ts';
import { type ConnectAbortOptions, toConnectionError, PeerHttpAgent } from './connection-pool.ts';
import { concatBytes } from '../../core/bytes.ts';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { startTimer } from '../../core/timer.ts';
import { POD_ERROR_HINTS } from '../kubernetes/error-hints.ts';
import type { PortForwarder } from '../kubernetes/port-forward.ts';
import type { UploadSource } from '../cluster/peer.ts';
import type { PeerSettings } from '../cluster/peer-settings.ts';
import { assertVaultResponse } from './non-vault-response.ts';
import { loadPeerTlsConfig, loadProxyTlsContext } from './tls.ts';
import { streamUploadBody } from './upload.ts';

export interface TransportRequest {
  readonly method: string;
  /** The encoded path and query, such as `/v1/sys/health?a=b`. */
  readonly target: string;
  readonly headers: Readonly<Record<string, string>>;
  /** Sent unchanged. The caller wipes it after the promise has settled. */
  readonly body?: Uint8Array;
  /** Streamed instead of `body`, with its size as Content-Length. Not allowed with `repeatable`. */
  readonly source?: UploadSource;
  /** Whether the request is safe to send twice. Only then is it retried after a broken connection, or redirected. */
  readonly repeatable: boolean;
  /** Overall timeout in milliseconds, covering connection, both attempts, a redirect and the whole response. */
  readonly timeout?: number;
  readonly signal?: AbortSignal | undefined;
  /** Called just before the first byte is sent on a verified connection. */
  readonly onSent?: () => void;
  /**
   * Receives the body of a 200 response in chunks, without a size limit; `body` is then empty. Not allowed with
   * `repeatable`.
   */
  readonly sink?: (chunk: Uint8Array) => Promise<void>;
}

export interface TransportResponse {
  readonly status: number;
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>;
  /** The caller wipes it. */
  readonly body: Uint8Array;
  /** Local times in milliseconds at which the request was sent and the response headers arrived. */
  readonly sentAt: number;
  readonly receivedAt: number;
}

const DEFAULT_REQUEST_TIMEOUT_MS = 60_000;
const HANDSHAKE_TIMEOUT_MS = 10_000;
const MAX_RESPONSE_BYTES = 32 << 20;
const MAX_ATTEMPTS = 2;
const REDIRECTS = new Set([301, 302, 303, 307, 308]);

/**
 * HTTP transport to one peer. Every error is a new QuorateError: `server-unreachable`, `server-timeout`,
 * `server-identity`, `server-redirect`, `server-response` (too large, or not HTTP), `cancelled`, or before the first
 * connection an error of `loadPeerTlsConfig`. Any HTTP status except a redirect is returned as a response.
 *
 * A redirect is followed once, only for a repeatable request and only within the peer's origin, so that a token never
 * goes to another server or from https to http.
 *
 * NODE_DEBUG=http prints headers from inside Node, which no code can prevent: the launcher clears that variable.
 */
export class HttpTransport {
  readonly address: ServerAddress;
  readonly #settings: PeerSettings;
  #agent: Promise<PeerHttpAgent> | undefined;
  #portForwarder: PortForwarder | undefined;
  #certificate: string | undefined;
  #certificateName: string | undefined;
  #certificateExpiry: Date | undefined;

  /** @throws QuorateError `usage` for a bad address. Files are read at the first request. */
  constructor(settings: PeerSettings) {
    this.address = parseServerAddress(settings.address);
    const { proxy: _proxy, ignoredProxyVariable: _variable, ...direct } = settings;
    this.#settings = this.address.kind === 'unix' || settings.pod !== undefined ? direct : settings;
  }

  /** SHA-256 of the leaf certificate of the newest connection. */
  get certificate(): string | undefined {
    return this.#certificate;
  }

  /** The name for which that certificate was verified. */
  get certificateName(): string | undefined {
    return this.#certificateName;
  }

  get certificateExpiry(): Date | undefined {
    return this.#certificateExpiry;
  }

  async request(request: TransportRequest): Promise<TransportResponse> {
    const { name } = this.#settings;
    const controller = new AbortController();
    const stop = (error: QuorateError): void => {
      controller.abort(error);
    };
    const onAbort = (): void => {
      stop(new QuorateError('cancelled', `the request to ${name} was cancelled`));
    };
    const cancelTimer = startTimer(
      () => {
        stop(
          new QuorateError('server-timeout', `${name} did not respond in time`, {
            hint: 'The server may still have carried out the request: check its state before you try again.',
          }),
        );
      },
      request.timeout ?? this.#settings.timeout ?? DEFAULT_REQUEST_TIMEOUT_MS,
    );
    request.signal?.addEventListener('abort', onAbort);
    try {
      if (request.signal?.aborted === true) onAbort();
      return await this.#requestWithRetry(request, controller.signal);
    } finally {
      cancelTimer();
      request.signal?.removeEventListener('abort', onAbort);
    }
  }

  /** Closes the connections, and stops a pod's kubectl. The transport can be used again. */
  close(): void {
    this.reconnect();
    this.#portForwarder?.close();
  }

  /** Closes the connections, so that the next request opens a new one. */
  reconnect(): void {
    const agent = this.#agent;
    this.#agent = undefined;
    agent?.then(
      (openAgent) => {
        openAgent.destroy();
      },
      () => undefined,
    );
  }

  async #requestWithRetry(request: TransportRequest, signal: AbortSignal): Promise<TransportResponse> {
    for (let attempt = 1; ; attempt += 1) {
      try {
        return await this.#requestFollowingRedirect(request, signal);
      } catch (cause) {
        const error = this.#portForwarder === undefined ? cause : await this.#portForwarder.diagnose(cause);
        throwIfStopped(signal);
        const shouldRetry = request.repeatable && attempt < MAX_ATTEMPTS && isQuorateError(error, 'server-unreachable');
        if (!shouldRetry) throw error;
        await pause(100 + Math.random() * 200, undefined, { signal }).catch(() => undefined);
        throwIfStopped(signal);
      }
    }
  }

  async #requestFollowingRedirect(request: TransportRequest, signal: AbortSignal): Promise<TransportResponse> {
    const response = await this.#exchange(request, request.target, signal);
    const isPod = this.#settings.pod !== undefined;
    assertVaultResponse(this.#settings.name, this.address, response, isPod);
    if (!REDIRECTS.has(response.status)) return response;
    const target = request.repeatable ? this.#redirectTarget(response) : undefined;
    response.body.fill(0);
    const second = target === undefined ? undefined : await this.#exchange(request, target, signal);
    if (second !== undefined && !REDIRECTS.has(second.status)) return second;
    throw new QuorateError(
      'server-redirect',
      `${this.#settings.name} responded with a redirect that quorate does not follow`,
      {
        hint: isPod
          ? POD_ERROR_HINTS.redirect
          : "quorate connects to each peer directly. Use the peer's address, not a load balancer's.",
      },
    );
  }

  /** Returns the redirect's target if it is within the same origin and API, otherwise undefined. */
  #redirectTarget(response: TransportResponse): string | undefined {
    const location = response.headers['location'];
    if (typeof location !== 'string') return undefined;
    const { origin, base } = this.address;
    const url = URL.parse(location, `${origin}${base}/v1/`);
    if (url?.origin !== origin || url.username !== '' || url.password !== '') return undefined;
    return url.pathname.startsWith(`${base}/v1/`) ? url.pathname + url.search : undefined;
  }

  async #exchange(request: TransportRequest, target: string, signal: AbortSignal): Promise<TransportResponse> {
    throwIfStopped(signal);
    const { name, proxy } = this.#settings;
    const agent = await this.#getAgent();
    throwIfStopped(signal);
    return new Promise<TransportResponse>((resolve, reject) => {
      let sentAt = 0;
      const outgoing = this.#startRequest(agent, request, target, signal);
      const fail = (error: unknown): void => {
        reject(signal.aborted ? (signal.reason as QuorateError) : toConnectionError(name, error, proxy));
        outgoing.destroy();
      };
      outgoing.on('error', fail);
      signal.addEventListener('abort', fail, { once: true });
      outgoing.once('socket', () => {
        sentAt = Date.now();
        request.onSent?.();
      });
      outgoing.once('response', (incoming) => {
        const receivedAt = Date.now();
        const { sink } = request;
        const bodyPromise =
          sink === undefined || incoming.statusCode !== 200
            ? readResponseBody(incoming, name)
            : streamResponseBody(incoming, name, sink);
        bodyPromise.then((body) => {
          // The server responded before reading the whole body, so stop sending.
          if (!outgoing.writableEnded) outgoing.destroy();
          resolve({ status: incoming.statusCode ?? 0, headers: incoming.headers, body, sentAt, receivedAt });
        }, fail);
      });
      if (request.source === undefined) outgoing.end(request.body);
      else streamUploadBody(outgoing, request.source, name).catch(fail);
    });
  }

  #startRequest(agent: PeerHttpAgent, request: TransportRequest, target: string, signal: AbortSignal): ClientRequest {
    const { authority } = this.address;
    const headers: Record<string, string> = { Host: authority, Accept: 'application/json', ...request.headers };
    const length = request.source?.size ?? request.body?.length;
    if (length !== undefined) headers['Content-Length'] = length.toString();
    const options: RequestOptions & ConnectAbortOptions = {
      agent,
      method: request.method,
      path: target,
      headers,
      setHost: false,
      abandon: signal,
    };
    try {
      return httpRequest(options);
    } catch {
      // Caused only by a header or path with characters that are invalid in HTTP. Node's error would quote the value.
      throw new QuorateError('usage', 'a token, namespace or path contains a character that is not valid in HTTP');
    }
  }

  #getAgent(): Promise<PeerHttpAgent> {
    const agentPromise = (this.#agent ??= this.#createAgent());
    agentPromise.catch(() => {
      if (this.#agent === agentPromise) this.#agent = undefined;
    });
    return agentPromise;
  }

  async #createAgent(): Promise<PeerHttpAgent> {
    const { address } = this;
    const settings = this.#settings;
    if (address.kind !== 'https' && settings.pin !== undefined) {
      throw new QuorateError('usage', `${settings.name} has a pinned certificate, but its address is not https`);
    }
    const { proxy, ignoredProxyVariable, pod } = settings;
    if (pod !== undefined) {
      const { PortForwarder } = await import('../kubernetes/port-forward.ts');
      this.#portForwarder ??= new PortForwarder({ kubectl: pod.kubectl, pod: pod.name, port: address.port });
    }
    return new PeerHttpAgent({
      name: settings.name,
      address,
      identity: address.kind === 'https' ? await loadPeerTlsConfig(settings, address) : undefined,
      portForwarder: this.#portForwarder,
      proxy,
      proxyContext: proxy?.protocol === 'https' ? await loadProxyTlsContext(settings) : undefined,
      ignoredProxyVariable,
      timeout: HANDSHAKE_TIMEOUT_MS,
      onCertificate: (fingerprint, name, expiry) => {
        this.#certificateExpiry = expiry;
        this.#certificateName = name;
        this.#certificate = fingerprint;
      },
    });
  }
}

function throwIfStopped(signal: AbortSignal): void {
  if (signal.aborted) throw signal.reason as QuorateError;
}

/** Reads the whole body. A truncated response, or one larger than 32 MiB, is an error. */
function readResponseBody(incoming: IncomingMessage, name: string): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  let size = 0;
  const body = new Promise<Uint8Array>((resolve, reject) => {
    incoming.on('data', (chunk: Uint8Array) => {
      chunks.push(chunk);
      size += chunk.length;
      if (size > MAX_RESPONSE_BYTES)
        reject(new QuorateError('server-response', `${name} sent a response larger than 32 MiB`));
    });
    incoming.once('error', reject);
    incoming.once('close', () => {
      // `close` also fires after a complete response; avoid creating an unused error then.
      if (incoming.complete) return;
      reject(new QuorateError('server-unreachable', `${name} closed the connection before its response was complete`));
    });
    incoming.once('end', () => {
      resolve(concatBytes(chunks));
    });
  });
  return body.finally(() => {
    for (const chunk of chunks) chunk.fill(0);
  });
}

/** Streams the body into `sink`. A truncated body is an error, even if `sink` has received part of it. */
async function streamResponseBody(
  incoming: IncomingMessage,
  name: string,
  sink: (chunk: Uint8Array) => Promise<void>,
): Promise<Uint8Array> {
  const body: AsyncIterable<Uint8Array> = incoming;
  try {
    for await (const chunk of body) await sink(chunk);
  } catch (error) {
    if (error instanceof QuorateError) throw error;
    throw new QuorateError('server-unreachable', `${name} closed the connection before its response was complete`);
  }
  if (!incoming.complete) {
    throw new QuorateError('server-unreachable', `${name} closed the connection before its response was complete`);
  }
  return new Uint8Array(0);
}
