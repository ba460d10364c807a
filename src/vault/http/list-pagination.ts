import { QuorateError } from '../../core/errors.ts';
import { isRecord } from '../responses/field-reader.ts';
import { encodeApiPath } from './path-encoding.ts';
import type { VaultRequestOptions, HttpMethod, VaultResponse } from '../cluster/peer.ts';
import { isInvalidTokenResponse } from '../responses/errors.ts';
import { getListKeys, getResponseData } from '../responses/parse.ts';

/*
 * A policy's `pagination_limit` makes OpenBao return the first page of a list, with no sign that more pages exist.
 * Observed on OpenBao 2.7.2 and Vault 1.21.4 and 2.0.1: see "Lists" in docs/server-behaviour.md.
 */

/** Stops a server that returns new keys without end. */
const MAX_LIST_PAGES = 100_000;

/** The largest page that the policy allows. The documented `max` is an error for a root token, and before OpenBao 2.2. */
const LARGEST_PAGE = { limit: '0' };

/** AppRole returns accessors, but compares `after` with the HMACs of the secret IDs, which it never returns. */
const SECRET_ID_LIST = /^auth\/.+\/role\/[^/]+\/secret-id\/?$/;

/** PKI returns serial numbers with colons, but compares `after` with their stored form, which has hyphens. */
const CERTIFICATE_LIST = /^(?!auth\/|.*\/metadata\/).+\/certs(?:\/revoked|\/detailed)?\/?$/;

/** Checks that a request asks for a whole list, not for a page that its caller chose. */
export function isUnpaginatedListRequest(method: HttpMethod, { query = {} }: VaultRequestOptions = {}): boolean {
  const isList = method === 'LIST' || (method === 'GET' && query['list'] === 'true');
  return isList && !('after' in query) && !('limit' in query);
}

/**
 * Reads all pages of a list.
 * @param send sends the list request with these additional query parameters.
 * @returns one reply with all `keys` and `key_info`, or the reply that refused a page; never a part of the list.
 * @throws QuorateError `denied` if a policy cuts a list that cannot be continued; `server-response`.
 */
export async function readAllListPages<R extends VaultResponse>(
  peerName: string,
  path: string,
  send: (query: Readonly<Record<string, string>>) => Promise<R>,
): Promise<R> {
  const first = await send(LARGEST_PAGE);
  const firstKeys = getListKeys(first);
  if (first.status !== 200) return first;
  // A warning about `limit` turns the 404 of an empty list into a 200 without data.
  const hasNoData = isRecord(first.body) && 'data' in first.body && Object.keys(getResponseData(first)).length === 0;
  if (hasNoData) return { ...first, status: 404, body: { errors: [] } };
  if (firstKeys.length === 0 || ignoresLimit(first) || isVaultKvVersion1(path, first)) return first;

  const formatIncompleteMessage = (reason: string): string =>
    `the list of ${encodeApiPath(path)} on ${peerName} is incomplete: ${reason}`;
  const returnRefusalOrThrow = (response: R): R => {
    if (response.status === 403 || response.status === 412 || response.status === 429 || response.status >= 500)
      return response;
    // Callers treat some other statuses, such as 404 and 405, as an empty list.
    throw new QuorateError(
      'server-response',
      formatIncompleteMessage(`a later request got status ${response.status} and no keys`),
      {
        hint: 'Check that the mount still exists, and that no proxy rejects the query parameters after and limit.',
      },
    );
  };
  /** For lists that `after` cannot continue: if the policy allows a larger page, it did not cut the first one. */
  const confirmFirstPage = async (): Promise<R> => {
    const larger = await send({ limit: String(firstKeys.length + 1) });
    if (larger.status === 200 || isEmptyPage(larger)) return first;
    if (larger.status !== 403 || isInvalidTokenResponse(larger)) return returnRefusalOrThrow(larger);
    const reason = `a policy limits each page to ${firstKeys.length} entries, and the server cannot return the next page`;
    throw new QuorateError('denied', formatIncompleteMessage(reason), {
      hint: "Raise or remove pagination_limit for this path in the token's policies.",
    });
  };
  if (SECRET_ID_LIST.test(path)) return confirmFirstPage();

  const pages = [first];
  const seen = new Set(firstKeys);
  for (let keys = firstKeys; pages.length < MAX_LIST_PAGES;) {
    const last = keys.at(-1) ?? '';
    const page = await send({ ...LARGEST_PAGE, after: CERTIFICATE_LIST.test(path) ? last.replaceAll(':', '-') : last });
    if (isEmptyPage(page)) return mergePages(first, pages);
    keys = getListKeys(page);
    if (page.status !== 200 || keys.length === 0) return returnRefusalOrThrow(page);
    // The endpoint ignores `after` without a warning, as a plugin may.
    if (keys.some((key) => seen.has(key))) return confirmFirstPage();
    for (const key of keys) seen.add(key);
    pages.push(page);
  }
  throw new QuorateError('server-response', formatIncompleteMessage(`it has more than ${MAX_LIST_PAGES} pages`), {
    hint: "Raise pagination_limit for this path in the token's policies.",
  });
}

/** An endpoint without pagination, on either server, warns of `limit` and returns the whole list. */
function ignoresLimit({ body }: VaultResponse): boolean {
  const warnings: unknown = isRecord(body) ? body['warnings'] : undefined;
  const isAboutLimit = (warning: unknown): boolean => /unrecognized parameters: \[.*\blimit\b/.test(String(warning));
  return Array.isArray(warnings) && warnings.some(isAboutLimit);
}

/** Vault's KV version 1 has no pagination, but accepts any parameter without a warning. */
function isVaultKvVersion1(path: string, { body }: VaultResponse): boolean {
  return isRecord(body) && body['mount_type'] === 'kv' && !path.includes('metadata');
}

/** The 404 of a mount that was removed has an error text, and that of a proxy has neither `errors` nor `warnings`. */
function isEmptyPage(response: VaultResponse): boolean {
  const { status, body, errors } = response;
  if (status === 404) return isRecord(body) && ('errors' in body || 'warnings' in body) && errors.length === 0;
  const { keys } = getResponseData(response);
  return status === 200 && Array.isArray(keys) && keys.length === 0;
}

function mergePages<R extends VaultResponse>(first: R, pages: readonly R[]): R {
  if (pages.length === 1 || !isRecord(first.body)) return first;
  const keyInfo = pages.flatMap((page) => {
    const info = getResponseData(page)['key_info'];
    return isRecord(info) ? Object.entries(info) : [];
  });
  const data = {
    ...getResponseData(first),
    keys: pages.flatMap(getListKeys),
    ...(keyInfo.length > 0 ? { key_info: Object.fromEntries(keyInfo) } : {}),
  };
  return { ...first, body: { ...first.body, data } };
}
