import { generateKeyPairSync, sign } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { PeerSession } from '../../src/vault/cluster/peer.ts';
import { proveShareSeparation } from '../../src/separation/access-analysis/check-share-separation.ts';
import { exportClusterAccess } from '../../src/separation/cluster-export/export-cluster-access.ts';
import { sharedCluster } from '../support/cluster.ts';
import { at } from '../support/http.ts';
import { PASSWORD, passwordFor } from '../support/password.ts';
import { FLAVOUR } from '../support/server.ts';
import { sessionAt } from '../support/session.ts';
import { startLdapDirectory } from './ldap-directory.ts';
import { rule, SHARE } from './synthetic-cluster.ts';
import { type Carrier, REMOVAL_CASES, type RemovalCase } from './removal-cases.ts';

const live = sharedCluster({ peers: 1 });
const issuer = generateKeyPairSync('ec', { namedCurve: 'P-256' });
const directory = await startLdapDirectory();
afterAll(directory.close);

type Names = Record<string, string>;

const fill = (text: string, names: Names): string =>
  text.replaceAll(/\{(\w+)\}/g, (whole, name: string) => names[name] ?? whole);

async function send(session: PeerSession, path: string, body?: unknown): Promise<unknown> {
  const reply = await session.request(body === undefined ? 'GET' : 'POST', path, body);
  if (reply.status >= 300) throw new Error(`${path}: ${reply.errors.join('; ')}`);
  return at(reply.body ?? {}, 'data');
}

function createJwt(user: string): string {
  const now = Math.floor(Date.now() / 1000);
  const claims = { sub: user, aud: 'test', groups: [user], nbf: now - 60, exp: now + 600 };
  const text = [{ alg: 'ES256' }, claims]
    .map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'))
    .join('.');
  const signature = sign('sha256', Buffer.from(text), { key: issuer.privateKey, dsaEncoding: 'ieee-p1363' });
  return `${text}.${signature.toString('base64url')}`;
}

/** Creates the user's role on a dedicated auth method, and returns the login request. */
async function createRole(admin: PeerSession, user: string, auth: string, policiesOn: (carrier: Carrier) => string[]) {
  const policies = [...policiesOn('role'), `edit-${user}`];
  const mount = `auth/${user}`;
  if (auth === 'approle') {
    await send(admin, `${mount}/role/${user}`, { token_policies: policies, role_id: user });
    const secret = at(await send(admin, `${mount}/role/${user}/secret-id`, {}), 'secret_id');
    return async () => {
      const id = at(await send(admin, `${mount}/role/${user}/role-id`), 'role_id');
      return admin.request('POST', `${mount}/login`, { role_id: id, secret_id: secret });
    };
  }
  if (auth === 'jwt') {
    const key = issuer.publicKey.export({ type: 'spki', format: 'pem' });
    await send(admin, `${mount}/config`, { jwt_validation_pubkeys: [key] });
    const claims = { user_claim: 'sub', groups_claim: 'groups', bound_subject: user, bound_audiences: ['test'] };
    await send(admin, `${mount}/role/${user}`, { role_type: 'jwt', token_policies: policies, ...claims });
    return () => admin.request('POST', `${mount}/login`, { role: user, jwt: createJwt(user) });
  }
  if (auth === 'ldap') {
    await send(admin, `${mount}/config`, { url: directory.url, userdn: 'dc=test', username_as_alias: true });
    await send(admin, `${mount}/groups/staff`, { policies: policiesOn('ldap-group') });
    await send(admin, `${mount}/users/${user}`, { policies, groups: 'staff' });
  } else await send(admin, `${mount}/users/${user}`, { ...passwordFor(), token_policies: policies });
  return () => admin.request('POST', `${mount}/login/${user}`, { password: PASSWORD });
}

/** Creates the user's entity, alias and groups, and returns their ids. */
async function createIdentity(
  admin: PeerSession,
  user: string,
  policiesOn: (carrier: Carrier) => string[],
): Promise<Names> {
  const create = async (kind: string, body: object): Promise<string> =>
    String(at(await send(admin, `identity/${kind}`, body), 'id'));
  const createGroup = (name: Carrier | 'team', more: object): Promise<string> =>
    create('group', { name: `${name}-${user}`, policies: name === 'team' ? [] : policiesOn(name), ...more });
  const accessor = String(at(await send(admin, 'sys/auth'), `${user}/`, 'accessor'));
  const login = { name: user, mount_accessor: accessor };
  const metadata = { wallet: 'gold' };
  const entity = await create('entity', { name: user, policies: policiesOn('entity') });
  const twin = await create('entity', { name: `twin-${user}` });
  const team = await createGroup('team', { member_entity_ids: [entity] });
  const external = await createGroup('external', { type: 'external' });
  return {
    ...{ user, USER: user.toUpperCase(), accessor, entity, team, external },
    twin,
    twinAlias: await create('entity-alias', { ...login, name: `twin-${user}`, canonical_id: twin }),
    other: await create('entity', { name: `other-${user}` }),
    alias: await create('entity-alias', { ...login, canonical_id: entity, custom_metadata: metadata }),
    fenced: await createGroup('fenced', { member_entity_ids: [entity], metadata }),
    parent: await createGroup('parent', { member_group_ids: [team] }),
    groupAlias: await create('group-alias', { ...login, canonical_id: external }),
  };
}

/** Allows the case's request, with no other parameters than its own. */
function renderRules({ request: [method, path, body = {}], rules }: RemovalCase): string {
  const capabilities = method === 'POST' ? ['create', 'update'] : [method.toLowerCase(), 'sudo'];
  const parameters = Object.keys(body).map((name) => `"${name}" = []`);
  const allowed = parameters.length === 0 ? '' : `allowed_parameters = { ${parameters.join(', ')} }`;
  return rules ?? `path "${path}" {\ncapabilities = ${JSON.stringify(capabilities)}\n${allowed}\n}`;
}

// Vault's free edition has no namespaces.
describe.each(FLAVOUR === 'openbao' ? ['', 'team'] : [''])('a deny in the namespace "%s"', (namespace) => {
  let root: PeerSession;
  let admin: PeerSession;
  let defaultPolicy: string;

  beforeAll(async () => {
    root = sessionAt(live());
    if (namespace !== '') await send(root, `sys/namespaces/${namespace}`, {});
    admin = root.inNamespace(namespace);
    await send(admin, 'sys/mounts/mpc', { type: 'kv' });
    await send(admin, SHARE, { share: 'x' });
    await send(admin, 'sys/policies/acl/grant', { policy: rule('mpc/*', 'read') });
    defaultPolicy = String(at(await send(admin, 'sys/policies/acl/default'), 'policy'));
  });

  async function isReaderByProof(user: string): Promise<boolean> {
    const exported = await exportClusterAccess(root, { cluster: 'c', scope: '', progress: () => undefined });
    const node = { name: 'n', cluster: 'c', namespace: namespace === '' ? '' : `${namespace}/`, mount: 'mpc' };
    const wallets = [{ name: 'gold', threshold: 2, acceptSharedRoot: false, nodes: [node] }];
    return proveShareSeparation({ wallets, custodians: [] }, [exported]).rows.some(
      ({ who, reach }) => who.includes(user) && reach.some(({ powers }) => powers.includes('read')),
    );
  }

  async function canRead(reply: { readonly body: unknown }): Promise<boolean> {
    const token = (reply.body as { auth?: { client_token: string } | null } | undefined)?.auth?.client_token;
    if (token === undefined) return false;
    return (await sessionAt(live(), token).inNamespace(namespace).request('GET', SHARE)).status === 200;
  }

  /** Keeps the next case's export small. */
  async function removeCase({ user, entity, other, twin, team, fenced, parent, external }: Names): Promise<void> {
    const paths = [
      ...[`auth/${user}`, `policy/deny-${user}`, `policy/edit-${user}`].map((path) => `sys/${path}`),
      ...[entity, other, twin].map((id) => `identity/entity/id/${id}`),
      ...[parent, team, fenced, external].map((id) => `identity/group/id/${id}`),
      `auth/token/roles/${user}`,
    ];
    for (const path of paths) await admin.request('DELETE', path);
  }

  it('is avoided by replacing an auth method with one of another type', async () => {
    const user = `lee${namespace}`;
    const mount = `sys/auth/${user}`;
    await send(admin, mount, { type: 'approle' });
    await send(admin, `sys/auth/home-${user}`, { type: 'userpass' });
    await send(admin, `auth/home-${user}/users/${user}`, { ...passwordFor(), token_policies: [user] });
    const allow = (...capabilities: string[]): Promise<unknown> =>
      send(admin, `sys/policies/acl/${user}`, {
        policy: rule(mount, 'update', 'sudo', ...capabilities) + rule(`auth/${user}/users/*`, 'create'),
      });
    await allow();
    expect(await isReaderByProof(user)).toBe(false);
    await allow('delete');
    expect(await isReaderByProof(user)).toBe(true);

    const login = await admin.request('POST', `auth/home-${user}/login/${user}`, { password: PASSWORD });
    const own = sessionAt(live(), String(at(login.body, 'auth', 'client_token'))).inNamespace(namespace);
    await own.request('DELETE', mount);
    await send(own, mount, { type: 'userpass' });
    await send(own, `auth/${user}/users/new`, { ...passwordFor(), token_policies: ['grant'] });
    expect(await canRead(await admin.request('POST', `auth/${user}/login/new`, { password: PASSWORD }))).toBe(true);
  });

  const cases = REMOVAL_CASES.filter(({ only = FLAVOUR }) => only === FLAVOUR);
  it.for(cases)('$name: opens the share: $opens', async (testCase, { onTestFinished }) => {
    const { auth = 'userpass', deny, grant = 'role', template = 'gold', request, opens } = testCase;
    const user = `kim${namespace}${100 + cases.indexOf(testCase)}`;
    const policiesOn = (carrier: Carrier): string[] => [
      ...(deny.includes(carrier) ? [`deny-${user}`] : []),
      ...(grant === carrier ? ['grant'] : []),
    ];
    await send(admin, `sys/auth/${user}`, { type: auth });
    const logIn = await createRole(admin, user, auth, policiesOn);
    const names = await createIdentity(admin, user, policiesOn);
    onTestFinished(() => removeCase(names));
    const denyRule = fill(rule(SHARE.replace('gold', template), 'deny'), names);
    await send(admin, `auth/token/roles/${user}`, { allowed_entity_aliases: [`new-${user}`] });
    await send(admin, `sys/policies/acl/deny-${user}`, { policy: denyRule });
    await send(admin, `sys/policies/acl/edit-${user}`, { policy: fill(renderRules(testCase), names) });
    await send(admin, 'sys/policies/acl/default', {
      policy: defaultPolicy + (deny.includes('default') ? denyRule : ''),
    });

    const first = await logIn();
    expect(first.errors).toEqual([]);
    expect(await canRead(first)).toBe(false);
    const proof = await isReaderByProof(user);

    const own = sessionAt(live(), String(at(first.body, 'auth', 'client_token'))).inNamespace(namespace);
    const [method, path, body] = request;
    const filled: unknown = body === undefined ? undefined : JSON.parse(fill(JSON.stringify(body), names));
    const reply = await own.request(method, fill(path, names), filled);
    if (body?.['ttl'] !== undefined) await sleep(1500);
    const reads = await Promise.all([first, reply, await logIn()].map(canRead));
    const answer = `${reply.status} ${reply.errors.join()}`;
    expect({ server: reads.includes(true), proof }, answer).toEqual({ server: opens, proof: opens });
  });
});
