import { beforeAll, describe, expect, it } from 'vitest';
import { ELSEWHERE, HOME } from '../../support/access.ts';
import { callPeer } from '../../support/cluster.ts';
import { clientOf, type Identity } from '../../support/edge-client.ts';
import { at } from '../../support/http.ts';
import { PASSWORD, passwordFor } from '../../support/password.ts';
import { FLAVOUR, SERVER } from '../../support/server.ts';
import { addUser, auditedServer, briefly, foundIn } from '../support.ts';

const EVERYTHING = 'path "*" { capabilities = ["create", "read", "update", "delete", "list", "sudo"] }';

describe(`actions of an administrator, in the audit log of ${SERVER}`, () => {
  const prepared = auditedServer(['kv']);
  let token = '';

  beforeAll(async () => {
    const { live, call } = prepared();
    token = await addUser(live, 'eve', EVERYTHING);
    for (const type of ['transit', 'pki', 'ssh', 'database'])
      await call('POST', `sys/mounts/team/${type}`, { body: { type } });
    for (const type of ['approle', 'cert']) await call('POST', `sys/auth/${type}`, { body: { type } });
  });

  it('raise one alert each when they touch keys, CAs and roles', async () => {
    const { live, call } = prepared();
    const root = { common_name: 'root', key_type: 'ec' };
    const actions: readonly (readonly [alert: string, method: string, path: string, body?: object])[] = [
      ['configuration key', 'POST', 'team/transit/keys/pay', {}],
      ['configuration key', 'POST', 'team/transit/keys/pay/config', { exportable: true, allow_plaintext_backup: true }],
      ['configuration key', 'POST', 'team/transit/keys/pay/config', { deletion_allowed: true }],
      ['key-material export-key', 'GET', 'team/transit/export/encryption-key/pay'],
      ['key-material export-key', 'GET', 'team/transit/backup/pay'],
      ['key-material delete-key', 'DELETE', 'team/transit/keys/pay'],
      ['key-material export-key', 'POST', 'team/pki/root/generate/exported', root],
      ['configuration role', 'POST', 'team/pki/roles/any', { allow_any_name: true }],
      ['key-material delete-key', 'DELETE', 'team/pki/root'],
      ['configuration key', 'POST', 'team/ssh/config/ca', { key_type: 'ed25519' }],
      ['key-material delete-key', 'DELETE', 'team/ssh/config/ca'],
      [
        'configuration role',
        'POST',
        'team/database/roles/read',
        { db_name: 'app', creation_statements: 'CREATE ROLE x SUPERUSER' },
      ],
      ['configuration engine', 'POST', 'kv/config', { max_versions: 1 }],
      ['configuration login', 'POST', 'auth/approle/role/ci', { secret_id_ttl: '1h' }],
      ['configuration login', 'POST', 'auth/approle/role/ci/secret-id-ttl', { secret_id_ttl: 0 }],
      [
        'configuration login',
        'POST',
        'auth/approle/role/ci/secret-id-bound-cidrs',
        { secret_id_bound_cidrs: '0.0.0.0/0' },
      ],
      ['configuration login', 'POST', 'auth/approle/role/ci/role-id', { role_id: 'mine' }],
      ['configuration login', 'DELETE', 'auth/approle/role/ci'],
      ['privileged-path', 'POST', 'auth/token/create', { no_parent: true, ttl: '700h' }],
      ['privileged-path', 'POST', 'auth/token/create', { no_parent: true, period: '1h' }],
      [
        'configuration login',
        'POST',
        'auth/token/roles/forever',
        { orphan: true, token_period: 600, allowed_policies: 'eve,job' },
      ],
      ['privileged-path', 'POST', 'auth/token/create/forever', { policies: ['eve'] }],
    ];
    const found = await foundIn(live, async () => {
      for (const [, method, path, body] of actions) await call(method, path, { token, body });
      await call('POST', 'auth/token/create', {
        token,
        body: { no_parent: true, ttl: '1h', period: '0s', explicit_max_ttl: '0s' },
      });
      await call('POST', 'auth/token/create/forever', { token, body: { policies: ['job'] } });
      await call('POST', 'auth/token/create', { token, body: { no_parent: true, policies: ['default'] } });
    });
    expect(found.map(({ rule, labels = {}, path }) => [[rule, ...Object.values(labels)].join(' '), path])).toEqual(
      actions.map(([alert, , path]) => [alert, path]),
    );
  });

  it('raise no alert for a KV secret that is named envelopes', async () => {
    const { live, call } = prepared();
    const found = await foundIn(live, async () => {
      await call('POST', 'kv/data/mail/envelopes', { token, body: { data: { envelopes: 'C5' } } });
      for (const kind of ['data', 'metadata']) await call('GET', `kv/${kind}/mail/envelopes`, { token });
      await call('DELETE', 'kv/metadata/mail/envelopes', { token });
    });
    expect(briefly(found)).toEqual([]);
  });

  it('raise an alert for a share that is known by its content alone', async () => {
    const { live, call } = prepared();
    const data = { envelopes: [{ node: 'north', text: 't', signature: 's' }] };
    await call('POST', 'kv/data/treasury/envelopes', { body: { data } });
    const found = await foundIn(live, async () => {
      await call('GET', 'kv/data/treasury/envelopes', { token });
      await call('POST', 'kv/data/treasury/envelopes', { token, body: { data: { a: 'b' } } });
      await call('GET', 'kv/data/treasury/parts/1', { token, status: 404 });
    });
    expect(found.map(({ rule }) => rule)).toEqual(['foreign-share', 'foreign-share', 'foreign-share']);
  });

  it('raise an alert for each valid credential outside its networks, and none for invalid ones', async () => {
    const { live, call } = prepared();
    const { caFile, peers } = live.cluster;
    const from = async (
      address: string,
      path: string,
      body?: object,
      more: { token?: string; identity?: Identity } = {},
    ) =>
      clientOf(
        caFile,
        more.identity,
      )({
        address: peers[0]!.address,
        from: address,
        path,
        body,
        ...(more.token === undefined ? {} : { token: more.token }),
      });
    const bound = { token_bound_cidrs: `${HOME}/32` };
    await call('POST', 'auth/approle/role/job', { body: { secret_id_bound_cidrs: `${HOME}/32`, ...bound } });
    await call('POST', 'auth/userpass/users/bound', { body: { ...passwordFor(), ...bound } });
    await call('POST', 'team/pki/root/generate/internal', {
      body: { common_name: 'clients', key_type: 'ec', ttl: '1h' },
    });
    await call('POST', 'team/pki/roles/client', { body: { allow_any_name: true, key_type: 'ec', ttl: '10m' } });
    const issued = at(await call('POST', 'team/pki/issue/client', { body: { common_name: 'job' } }), 'data');
    await call('POST', 'auth/cert/certs/job', { body: { certificate: at(issued, 'issuing_ca'), ...bound } });
    const identity = { cert: String(at(issued, 'certificate')), key: String(at(issued, 'private_key')) };
    const key = {
      role_id: at(await call('GET', 'auth/approle/role/job/role-id'), 'data', 'role_id'),
      secret_id: at(await call('POST', 'auth/approle/role/job/secret-id'), 'data', 'secret_id'),
    };
    const found = await foundIn(live, async () => {
      const jobToken = String(at((await from(HOME, 'auth/approle/login', key)).body, 'auth', 'client_token'));
      const refused = [
        await from(ELSEWHERE, 'auth/approle/login', key),
        await from(ELSEWHERE, 'auth/token/lookup-self', undefined, { token: jobToken }),
        await from(ELSEWHERE, 'auth/userpass/login/bound', { password: PASSWORD }),
        await from(ELSEWHERE, 'auth/cert/login', {}, { identity }),
        // From the home address, so that none of these can merge into an alert above.
        await from(HOME, 'auth/approle/login', { ...key, secret_id: 'wrong' }),
        await from(HOME, 'auth/approle/login', { ...key, role_id: 'wrong' }),
        await from(HOME, 'auth/userpass/login/bound', { password: 'wrong' }),
        await from(HOME, 'auth/cert/login', {}),
        await from(HOME, 'auth/token/lookup-self', undefined, { token: 'wrong' }),
        await from(HOME, 'sys/mounts', undefined, { token: jobToken }),
      ];
      expect(refused.filter(({ status }) => status < 400)).toEqual([]);
      await call('DELETE', 'auth/approle/role/job', { token });
      await from(HOME, 'auth/approle/login', key);
    });
    expect(found.filter(({ rule }) => rule !== 'configuration').map((one) => [one.rule, one.from, one.path])).toEqual(
      ['approle/login', 'token/lookup-self', 'userpass/login', 'cert/login'].map((path) => [
        'outside-network',
        ELSEWHERE,
        `auth/${path}`,
      ]),
    );
  });

  it('raise an alert when auditing is disabled, or an attempt is refused', async () => {
    const { live, call } = prepared();
    const intern = await addUser(live, 'intern', 'path "kv/*" { capabilities = ["read"] }');
    const found = await foundIn(live, async () => {
      await call('DELETE', 'sys/audit/main', { token: intern, status: 403 });
      // OpenBao refuses this too: its devices are in the configuration file.
      await callPeer(live.cluster, 0, 'DELETE', 'sys/audit/main', { token });
    });
    expect(found.map(({ severity, who, refused }) => [severity, who, refused])).toEqual([
      ['critical', 'userpass-intern', true],
      ['critical', 'userpass-eve', FLAVOUR === 'openbao'],
    ]);
  });
});
