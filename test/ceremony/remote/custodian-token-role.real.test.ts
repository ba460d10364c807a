import { beforeAll, describe, expect, it } from 'vitest';
import {
  REMOTE_CEREMONY_POLICY,
  CUSTODIAN_TOKEN_ROLE,
  CUSTODIAN_TOKEN_TTL_SECONDS,
  buildCustodianTokenRoleAndPolicyRequests,
} from '../../../src/ceremony-protocol/tickets/custodian-token-role.ts';
import { omitUndefined } from '../../../src/core/omit-undefined.ts';
import { autoUnsealed } from '../../support/auto-unseal.ts';
import { callPeer, initialisedCluster, type LiveCluster } from '../../support/cluster.ts';
import { at } from '../../support/http.ts';
import { ceremonyToken } from '../../support/quorum.ts';
import { PATHS } from '../../support/server.ts';
import { CEREMONY_LOCK_LOCATION } from '../../../src/ceremony-protocol/cluster/ceremony-lock-location.ts';

const CREATE = `auth/token/create/${CUSTODIAN_TOKEN_ROLE}`;

describe.each([
  ['Shamir', PATHS.rotateRoot, () => initialisedCluster({ peers: 1 })],
  ['auto-unseal', PATHS.rotateRecovery, () => autoUnsealed(1)],
])('the ticket role, with a %s seal', (_seal, rotation, start) => {
  let live: LiveCluster;
  let login: string;
  let ticket: string;

  const call = (token: string, method: string, path: string, body?: unknown): ReturnType<typeof callPeer> =>
    callPeer(live.cluster, 0, method, path, { token, ...omitUndefined({ body }) });

  async function succeed(...request: Parameters<typeof call>): Promise<unknown> {
    const { status, body } = await call(...request);
    expect(status, `${request[1]} ${request[2]}`).toBeLessThan(300);
    return at(body, 'auth') ?? at(body, 'data') ?? body;
  }

  async function expectDenied(token: string, calls: readonly (readonly [string, string, unknown?])[]): Promise<void> {
    for (const [method, path, body] of calls) {
      expect({ method, path, status: (await call(token, method, path, body)).status }).toEqual({
        method,
        path,
        status: 403,
      });
    }
  }

  /** Submits a threshold of shares with the ticket. @returns the last reply. */
  async function submit(path: string, nonce: unknown, shares: readonly string[]): Promise<unknown> {
    let reply: unknown;
    for (const key of shares.slice(0, live.threshold)) reply = await succeed(ticket, 'PUT', path, { key, nonce });
    return reply;
  }

  beforeAll(async () => {
    live = await start();
    await ceremonyToken(live);
    const root = live.rootToken;
    for (const { path, data } of buildCustodianTokenRoleAndPolicyRequests(CEREMONY_LOCK_LOCATION.mount))
      await succeed(root, 'POST', path, data);
    const role = 'auth/approle/role/ceremony';
    await succeed(root, 'POST', role, { token_policies: ['ceremony', REMOTE_CEREMONY_POLICY], token_ttl: '15m' });
    const credentials = {
      role_id: at(await succeed(root, 'GET', `${role}/role-id`), 'role_id'),
      secret_id: at(await succeed(root, 'POST', `${role}/secret-id`, {}), 'secret_id'),
    };
    const auth = await succeed(root, 'POST', 'auth/approle/login', credentials);
    // A ticket must not inherit the policies of its issuer's entity.
    await succeed(root, 'POST', `identity/entity/id/${String(at(auth, 'entity_id'))}`, { policies: ['ceremony'] });
    login = String(at(auth, 'client_token'));
    ticket = String(at(await succeed(login, 'POST', CREATE, {}), 'client_token'));
  });

  it.each([
    {},
    { ttl: '100h', explicit_max_ttl: '100h' },
    { renewable: true, type: 'batch', no_default_policy: false },
  ])('issues the same limited token for the request %j', async (body) => {
    const accessor = at(await succeed(login, 'POST', CREATE, body), 'accessor');
    const token = await succeed(login, 'POST', 'auth/token/lookup-accessor', { accessor });
    expect(token).toMatchObject({
      policies: [CUSTODIAN_TOKEN_ROLE],
      entity_id: '',
      orphan: true,
      renewable: false,
      type: 'service',
      num_uses: 0,
      creation_ttl: CUSTODIAN_TOKEN_TTL_SECONDS,
    });
    await succeed(login, 'POST', 'auth/token/revoke-accessor', { accessor });
  });

  it('gives the ceremony login no token with another policy, and no way to change the role', async () => {
    const requests = [
      ...['root', 'default', 'ceremony', REMOTE_CEREMONY_POLICY].flatMap((name) => [
        { policies: [name] },
        { policies: [CUSTODIAN_TOKEN_ROLE, name] },
      ]),
      { entity_alias: 'administrator' },
    ];
    for (const body of requests) {
      const reply = await call(login, 'POST', CREATE, body);
      expect(reply.status, JSON.stringify(body)).toBe(400);
    }
    await expectDenied(login, [
      ['POST', 'auth/token/create', {}],
      ['POST', 'auth/token/create-orphan', {}],
      ['POST', 'auth/token/roles/other', {}],
      ...buildCustodianTokenRoleAndPolicyRequests(CEREMONY_LOCK_LOCATION.mount).flatMap(
        ({ path, data }) =>
          [
            ['POST', path, data],
            ['DELETE', path],
          ] as const,
      ),
    ]);
    await expectDenied(ticket, [['POST', CREATE, {}]]);
  });

  it('lets a ticket read invitations and write receipts, and nothing else in the store', async () => {
    const [data, metadata] = ['quorate/data/remote/c1', 'quorate/metadata/remote/c1'];
    const body = { data: { text: 'message' } };
    await succeed(login, 'POST', `${data}/invitation`, body);
    expect(await succeed(ticket, 'GET', `${data}/invitation`)).toMatchObject(body);
    await succeed(ticket, 'POST', `${data}/receipts/alice`, body);
    await expectDenied(ticket, [
      ['POST', `${data}/invitation`, body],
      ['GET', `${data}/receipts/alice`],
      ['DELETE', `${metadata}/receipts/alice`],
      ['LIST', `${metadata}/receipts`],
      ['GET', 'quorate/data/ceremony-lock'],
      ['POST', 'quorate/data/ceremony-lock', body],
    ]);
    expect(await succeed(login, 'LIST', `${metadata}/receipts`)).toMatchObject({ keys: ['alice'] });
    expect(await succeed(login, 'GET', `${data}/receipts/alice`)).toMatchObject(body);
    await succeed(login, 'DELETE', `${metadata}/receipts/alice`);
  });

  it('lets a ticket submit shares for a root token, but not start or cancel its generation', async () => {
    const attempt = `${PATHS.generateRoot}/attempt`;
    const control = [
      ['PUT', attempt, {}],
      ['POST', attempt, {}],
      ['DELETE', attempt],
    ] as const;
    await expectDenied(ticket, control);
    const nonce = at(await succeed(login, 'PUT', attempt, {}), 'nonce');
    await expectDenied(ticket, control);
    expect(await succeed(ticket, 'GET', attempt)).toMatchObject({ nonce, otp: '' });
    expect(await submit(`${PATHS.generateRoot}/update`, nonce, live.shares)).toMatchObject({ complete: true });
  });

  it('lets a ticket submit shares to a rotation and its verification, but not start, restart or cancel them', async () => {
    const request = { secret_shares: 3, secret_threshold: live.threshold, require_verification: true };
    const control = [
      ['PUT', `${rotation}/init`, request],
      ['POST', `${rotation}/init`, request],
      ['DELETE', `${rotation}/init`],
      ['DELETE', `${rotation}/verify`],
    ] as const;
    await expectDenied(ticket, control);
    const nonce = at(await succeed(login, 'PUT', `${rotation}/init`, request), 'nonce');
    await expectDenied(ticket, control);
    expect(await succeed(ticket, 'GET', `${rotation}/init`)).toMatchObject({ nonce });
    const issued = await submit(`${rotation}/update`, nonce, live.shares);
    await expectDenied(ticket, control);
    const verification = at(issued, 'verification_nonce');
    expect(await succeed(ticket, 'GET', `${rotation}/verify`)).toMatchObject({ nonce: verification });
    const verified = await submit(`${rotation}/verify`, verification, at(issued, 'keys') as string[]);
    expect(verified).toMatchObject({ complete: true });
  });
});
