import { request as plainRequest } from 'node:http';
import { request as tlsRequest, type RequestOptions } from 'node:https';
import { setTimeout as pause } from 'node:timers/promises';
import { concatBytes } from '../../core/bytes.ts';
import { loadDefaultCaCertificates } from '../../core/trusted-cas.ts';
import { QuorateError } from '../../core/errors.ts';
import { Secret } from '../../core/secret.ts';
import type { Environment } from '../../core/programs/run.ts';

const MAX_ATTEMPTS = 4;
const FIRST_RETRY_DELAY_MS = 500;
const REQUEST_TIMEOUT_MS = 10_000;
const MAX_RESPONSE_BYTES = 64 << 10;

/**
 * Fetches the job's OIDC token from the service in ACTIONS_ID_TOKEN_REQUEST_URL, with ACTIONS_ID_TOKEN_REQUEST_TOKEN
 * (GitHub: "OpenID Connect reference"). Retries are safe: each response is a new token, valid for a few minutes.
 * @returns the token, which the caller wipes.
 * @throws QuorateError `token-missing` (not in a GitHub Actions job, or without the permission), `environment-hostile`
 * (the request would be sent in plaintext), `denied`, `rate-limited`, `server-error`, `server-unreachable`,
 * `server-response`, `cancelled`.
 */
export async function fetchGithubOidcToken(env: Environment, audience: string, signal?: AbortSignal): Promise<Secret> {
  const address = env['ACTIONS_ID_TOKEN_REQUEST_URL'] ?? '';
  const bearer = env['ACTIONS_ID_TOKEN_REQUEST_TOKEN'] ?? '';
  if (address === '' || bearer === '') {
    throw new QuorateError('token-missing', 'GitHub Actions provides no OIDC token to this job', {
      hint: 'Add "permissions: id-token: write" to the job. Jobs for pull requests from forks never get an OIDC token.',
    });
  }
  const url = parseTokenServiceUrl(address);
  url.searchParams.set('audience', audience);
  let maxDelayMs = FIRST_RETRY_DELAY_MS;
  for (let attempt = 1; ; attempt += 1) {
    const { status, body } = await requestOidcToken(url, bearer, signal);
    try {
      if (status === 200) return parseTokenResponse(body);
      const isTransient = status === 0 || status === 429 || status >= 500;
      if (!isTransient || attempt === MAX_ATTEMPTS) throw toOidcError(status);
    } finally {
      body.fill(0);
    }
    await pause(maxDelayMs * (0.5 + Math.random() / 2), undefined, { signal }).catch(() => {
      throw createCancelledError();
    });
    maxDelayMs *= 2;
  }
}

/** Parses the token service's URL, which must use HTTPS or a loopback address. */
function parseTokenServiceUrl(text: string): URL {
  const url = URL.parse(text);
  const isLoopback = url?.hostname === '127.0.0.1' || url?.hostname === '[::1]' || url?.hostname === 'localhost';
  if (url !== null && (url.protocol === 'https:' || (url.protocol === 'http:' && isLoopback))) return url;
  throw new QuorateError('environment-hostile', 'ACTIONS_ID_TOKEN_REQUEST_URL is not an https address', {
    hint: "Use the URL that the GitHub Actions runner sets. Otherwise the job's OIDC token would be requested in plaintext.",
  });
}

/** Sends one token request. The status is 0 if there was no response. */
function requestOidcToken(
  url: URL,
  bearer: string,
  signal: AbortSignal | undefined,
): Promise<{ readonly status: number; readonly body: Uint8Array }> {
  return new Promise((resolve, reject) => {
    const stop = (): void => {
      outgoing.destroy();
      reject(createCancelledError());
    };
    const settle = (status: number, chunks: readonly Uint8Array[] = []): void => {
      signal?.removeEventListener('abort', stop);
      resolve({ status, body: concatBytes(chunks) });
      for (const chunk of chunks) chunk.fill(0);
    };
    const options: RequestOptions = {
      agent: false,
      timeout: REQUEST_TIMEOUT_MS,
      headers: {
        'Authorization': `Bearer ${bearer}`,
        'Accept': 'application/json; api-version=2.0',
        'User-Agent': 'quorate',
      },
    };
    const outgoing =
      url.protocol === 'https:'
        ? tlsRequest(url, { ...options, ca: [...loadDefaultCaCertificates()], rejectUnauthorized: true })
        : plainRequest(url, options);
    outgoing.on('timeout', () => outgoing.destroy());
    outgoing.on('error', () => {
      settle(0);
    });
    outgoing.on('response', (incoming) => {
      const chunks: Uint8Array[] = [];
      let size = 0;
      incoming.on('data', (chunk: Uint8Array) => {
        chunks.push(chunk);
        size += chunk.length;
        if (size > MAX_RESPONSE_BYTES) outgoing.destroy();
      });
      incoming.on('error', () => {
        settle(0);
      });
      incoming.on('end', () => {
        settle(incoming.statusCode ?? 0, chunks);
      });
    });
    signal?.addEventListener('abort', stop, { once: true });
    if (signal?.aborted === true) stop();
    outgoing.end();
  });
}

function parseTokenResponse(body: Uint8Array): Secret {
  let value: unknown;
  try {
    const parsed: unknown = JSON.parse(new TextDecoder().decode(body));
    value = (parsed as { readonly value?: unknown } | null)?.value;
  } catch {
    // Discard the parser's error, which quotes its input.
  }
  if (typeof value === 'string' && value !== '') return Secret.fromText(value);
  throw new QuorateError('server-response', "the response from GitHub's OIDC token service contains no token", {
    hint: 'Check that ACTIONS_ID_TOKEN_REQUEST_URL has the value that the runner set.',
  });
}

function toOidcError(status: number): QuorateError {
  if (status === 0) {
    return new QuorateError('server-unreachable', "GitHub's OIDC token service is unreachable", {
      hint: 'Check that this runner can reach the host in ACTIONS_ID_TOKEN_REQUEST_URL without a proxy.',
    });
  }
  const message = `GitHub's OIDC token service did not issue a token (status ${status})`;
  if (status === 429 || status >= 500) {
    return new QuorateError(status === 429 ? 'rate-limited' : 'server-error', message, {
      hint: "quorate has already retried. Check GitHub's status page, and run the job again later.",
    });
  }
  return new QuorateError('denied', message, {
    hint: 'Add "permissions: id-token: write" to the job. Its request token expires when the job finishes.',
  });
}

function createCancelledError(): QuorateError {
  return new QuorateError('cancelled', "cancelled while requesting the job's OIDC token");
}
