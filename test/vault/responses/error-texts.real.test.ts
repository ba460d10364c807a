// Servers: openbao, vault, vault-1.21
import { beforeAll, describe, expect, it } from 'vitest';
import {
  isKeyOperationAlreadyInProgress,
  fetchRekeyOrGenerateRootStatus,
  parseShareResponse,
  parseRekeyOrGenerateRootStatus,
} from '../../../src/ceremony-protocol/operations/rekey-and-generate-root-responses.ts';
import type { HttpMethod, VaultResponse, PeerSession } from '../../../src/vault/cluster/peer.ts';
import { isInvalidTokenResponse } from '../../../src/vault/responses/errors.ts';
import { getResponseSection } from '../../../src/vault/responses/parse.ts';
import { sharedCluster, temporaryFolder } from '../../support/cluster.ts';
import { quorate } from '../../support/quorate.ts';
import { CLI, PATHS } from '../../support/server.ts';
import { sessionAt } from '../../support/session.ts';

/* The texts by which quorate tells a server's refusals apart. A server that rewords one fails here, and not in a ceremony. */

const live = sharedCluster({ peers: 1 });
let root: PeerSession;

beforeAll(async () => {
  root = sessionAt(live());
  for (const type of ['database', 'ssh', 'pki']) await root.write(`sys/mounts/${type}`, { type });
  await root.write('sys/mounts/kv', { type: 'kv', options: { version: '2' } });
  await root.write('pki/root/generate/internal', { common_name: 'root', key_type: 'ec', ttl: '10h' });
  await root.write('pki/roles/any', { allow_any_name: true, key_type: 'ec', ttl: '1h' });
  await root.write('sys/auth/approle', { type: 'approle' });
  await root.write('sys/policies/acl/parent', { policy: 'path "auth/token/create" { capabilities = ["update"] }' });
});

async function tokenWith(settings: object): Promise<PeerSession> {
  const created = await root.request('POST', 'auth/token/create', { policies: ['parent'], ...settings });
  return sessionAt(live(), String(getResponseSection(created, 'auth')['client_token']));
}

describe('a denial', () => {
  it('of a revoked token is told from that of a live one without a policy', async () => {
    const session = await tokenWith({});
    const paths = ['sys/mounts', 'sys/internal/ui/mounts/kv/app'];
    const unknown = async (): Promise<readonly (readonly [number, boolean])[]> =>
      (await Promise.all(paths.map((path) => session.request('GET', path)))).map((one) => [
        one.status,
        isInvalidTokenResponse(one),
      ]);
    expect(await unknown()).toEqual([
      [403, false],
      [403, false],
    ]);
    await session.write('auth/token/revoke-self', {});
    expect(await unknown()).toEqual([
      [403, true],
      [403, true],
    ]);
  });

  it.each([
    [{ type: 'batch' }, /batch token/],
    [{ num_uses: 5 }, /restricted use token/],
  ])('of a child to a token with %j names the cause', async (settings, text) => {
    const { errors } = await (await tokenWith(settings)).request('POST', 'auth/token/create', {});
    expect(errors.join()).toMatch(text);
  });
});

it.each<readonly [HttpMethod, string, object | undefined, number, RegExp]>([
  ['GET', 'nowhere/x', undefined, 404, /no handler for route/],
  ['GET', 'database/creds/none', undefined, 400, /unknown role/],
  ['POST', 'auth/token/create/none', {}, 400, /unknown role/],
  ['POST', 'auth/token/lookup-accessor', { accessor: 'none' }, 400, /invalid accessor/],
  ['PUT', 'sys/leases/lookup', { lease_id: 'database/creds/none/a' }, 400, /invalid lease/],
  ['PUT', 'sys/leases/renew', { lease_id: 'database/creds/none/a' }, 400, /lease not found/],
  ['GET', 'ssh/config/ca', undefined, 400, /haven't been configured|no default issuer/],
  ['POST', 'pki/issue/any', {}, 400, /common_name/],
  ['POST', 'auth/approle/login', { role_id: 'none', secret_id: 'none' }, 400, /invalid role/],
  ['POST', 'kv/data/app', { data: {}, options: { cas: 3 } }, 400, /check-and-set/],
  ['PUT', 'sys/init', { secret_shares: 1, secret_threshold: 1 }, 400, /already initialized/],
])('%s %s is refused in the words that quorate looks for', async (method, path, body, status, text) => {
  const reply = await root.request(method, path, body);
  expect([reply.status, reply.errors.join()]).toEqual([status, expect.stringMatching(text)]);
});

describe.each([
  ['a rotation', `${PATHS.rotateRoot}/init`, { secret_shares: 1, secret_threshold: 1, require_verification: true }],
  ['a root token generation', `${PATHS.generateRoot}/attempt`, {}],
])('%s', (_, start, settings) => {
  const give = async (key: string | undefined, nonce: string): Promise<string> =>
    parseShareResponse('peer', await root.request('PUT', start.replace(/\w+$/, 'update'), { key, nonce })).kind;
  const begin = (): Promise<VaultResponse> => root.request('PUT', start, settings);

  it('answers each share in a way that quorate understands', async () => {
    const [one = '', two = ''] = live().shares;
    const other = '00000000-0000-0000-0000-000000000000';
    expect(await give(one, other)).toBe('gone');
    const { nonce } = parseRekeyOrGenerateRootStatus(await begin());
    expect(isKeyOperationAlreadyInProgress(await begin())).toBe(true);
    expect([await give(one, other), await give(one, nonce), await give(one, nonce)]).toEqual([
      'gone',
      'counted',
      'again',
    ]);
    expect(await give(`${two.startsWith('a') ? 'b' : 'a'}${two.slice(1)}`, nonce)).toBe('wrong set');
    await root.request('DELETE', start, { nonce });
    expect(await fetchRekeyOrGenerateRootStatus(root, start)).toBeUndefined();
  });
});

describe('a hint', () => {
  it("names the command-line client of the user's server", async () => {
    const { cluster, rootToken } = live();
    const args = ['db', 'creds', 'none', '--mount', 'nowhere', '--output', 'login.env', '--config', cluster.configFile];
    const { stderr } = await quorate(args, { cwd: await temporaryFolder(), env: { BAO_TOKEN: rootToken } });
    expect(stderr.replaceAll(/\s+/g, ' ')).toContain(`${CLI} secrets list`);
  });
});
