import { describe, expect, it } from 'vitest';
import { Secret } from '../../../src/core/secret.ts';
import { unwrapSecretId } from '../../../src/vault/auth/wrapped-secret-id.ts';
import type { Peer } from '../../../src/vault/cluster/peer.ts';

const FOUND = { status: 200, errors: [], body: { data: { creation_path: 'auth/approle/role/job/secret-id' } } };

/** Unwraps at a peer that sends these responses in turn. */
function unwrapWith(...responses: object[]): Promise<Secret> {
  const session = { request: () => Promise.resolve(responses.shift()), close: () => undefined };
  const peer = { name: 'peer', session: () => session } as unknown as Peer;
  return unwrapSecretId(peer, Secret.fromText('wrapping-token'), 'approle', {});
}

describe.each([
  ['lookup', []],
  ['unwrap', [FOUND]],
])('a failed %s request', (_name, earlier) => {
  it.each([
    [429, ['rate limit quota exceeded'], 'rate-limited'],
    [412, ['required index state not present'], 'not-ready'],
    [403, [], 'denied'],
    [400, [], 'server-error'],
    [404, [], 'server-error'],
  ])('is not reported as theft for status %i with %j', async (status, errors, code) => {
    await expect(unwrapWith(...earlier, { status, errors, body: null })).rejects.toMatchObject({
      code,
      hint: expect.not.stringMatching(/stolen|policies/) as string,
    });
  });

  it.each([
    [400, 'wrapping token is not valid or does not exist'],
    [403, 'permission denied'],
  ])('is reported as possible theft if the server rejects the token with status %i', async (status, error) => {
    await expect(unwrapWith(...earlier, { status, errors: [error], body: null })).rejects.toMatchObject({
      code: 'login-wrap-opened',
    });
  });
});
