import { describe, expect, it } from 'vitest';
import { isUnpaginatedListRequest, readAllListPages } from '../../../src/vault/http/list-pagination.ts';
import type { VaultResponse } from '../../../src/vault/cluster/peer.ts';
import { getListKeys } from '../../../src/vault/responses/parse.ts';
import { codeOf } from '../../support/errors.ts';

const page = (...keys: readonly string[]): VaultResponse => ({ status: 200, body: { data: { keys } }, errors: [] });
const failure = (status: number, ...errors: readonly string[]): VaultResponse => ({ status, body: { errors }, errors });
const DENIED = failure(403, '1 error occurred: permission denied');

function readReplies(...replies: VaultResponse[]): Promise<VaultResponse> {
  return readAllListPages('peer', 'plugin/items', () => Promise.resolve(replies.shift() ?? expect.unreachable()));
}

describe('a list', () => {
  it('is left alone if the caller chose a page', () => {
    expect(isUnpaginatedListRequest('LIST')).toBe(true);
    expect(isUnpaginatedListRequest('GET', { query: { list: 'true' } })).toBe(true);
    expect(isUnpaginatedListRequest('GET')).toBe(false);
    expect(isUnpaginatedListRequest('LIST', { query: { limit: '1' } })).toBe(false);
  });

  it.each([DENIED, failure(429, 'rate limit'), failure(503, 'sealed')])(
    'is refused as a whole if a later page gets $status',
    async (refusal) => {
      expect(await readReplies(page('a'), refusal)).toBe(refusal);
    },
  );

  it.each([
    ['a removed mount', failure(404, 'no handler for route')],
    ["a proxy's 404", { status: 404, body: null, errors: [] }],
    ['405', failure(405, 'unsupported operation')],
    ['a reply without keys', { status: 200, body: {}, errors: [] }],
  ])('does not end at %s', async (_name, reply) => {
    expect(await codeOf(() => readReplies(page('a'), reply))).toBe('server-response');
  });

  it('has no duplicates if the endpoint ignores after', async () => {
    expect(getListKeys(await readReplies(page('a', 'b'), page('a', 'b'), page('a', 'b')))).toEqual(['a', 'b']);
  });

  it('is an error if the endpoint ignores after and a policy limits it', async () => {
    expect(await codeOf(() => readReplies(page('a', 'b'), page('a', 'b'), DENIED))).toBe('denied');
  });

  it('is an error if it never ends', async () => {
    let count = 0;
    const send = (): Promise<VaultResponse> => Promise.resolve(page(String((count += 1))));
    expect(await codeOf(() => readAllListPages('peer', 'plugin/items', send))).toBe('server-response');
  });
});
