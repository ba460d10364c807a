import { expect, it } from 'vitest';
import { fetchGithubOidcToken } from '../../../src/vault/auth/github-oidc.ts';
import { startService } from '../../support/issuer.ts';

it.each([
  [429, 'rate-limited', 'run the job again'],
  [503, 'server-error', 'run the job again'],
  [403, 'denied', 'id-token: write'],
])('reports a persistent status %i from the OIDC token service as %s', async (status, code, hint) => {
  const { address } = await startService(() => ({ status, body: {} }));
  const env = { ACTIONS_ID_TOKEN_REQUEST_URL: address, ACTIONS_ID_TOKEN_REQUEST_TOKEN: 'bearer' };
  await expect(fetchGithubOidcToken(env, 'https://vault.example')).rejects.toMatchObject({
    code,
    hint: expect.stringContaining(hint) as string,
  });
});
