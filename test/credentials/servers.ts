import { globSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { startBroker, type TestBroker } from '../support/broker.ts';
import { callPeer, leaderIndex, temporaryFolder, waitForVoters } from '../support/cluster.ts';
import { at, type HttpReply } from '../support/http.ts';
import { type ApiServer, startApiServer } from '../support/kubernetes.ts';
import { mountKv } from '../support/kv.ts';
import { waitUntil } from '../support/wait.ts';

/** A cluster with every secrets engine that `quorate exec` has a provider for. */
export interface CredentialServers {
  readonly broker: TestBroker;
  readonly kubernetes: ApiServer | undefined;
  /** Sends a request to the active node, by default with the root token. */
  readonly request: (method: string, path: string, body?: unknown, token?: string) => Promise<HttpReply>;
  /** Returns the body of a request that has to succeed. */
  readonly admin: (method: string, path: string, body?: unknown) => Promise<unknown>;
  /** Values of `--login`, for tokens that last an hour and 8 seconds. */
  readonly logins: Readonly<Record<'long' | 'brief', string>>;
  /** Returns a new token of the long login. */
  readonly createToken: () => Promise<string>;
  /** The environment of a run, without a token. */
  readonly env: Readonly<Record<string, string>>;
  /** Lists the sockets of running SSH agents. */
  readonly agents: () => readonly string[];
}

const BRIEF_TTL = '8s';

export async function startCredentialServers(
  peers: number,
  programs?: { readonly server: string; readonly etcd: string },
): Promise<CredentialServers> {
  const [broker, kubernetes, runtime] = await Promise.all([
    startBroker({ engine: 'postgresql', peers }),
    programs === undefined || programs.server === '' ? undefined : startApiServer(programs),
    temporaryFolder(),
  ]);
  const { live, folder } = broker;
  const request: CredentialServers['request'] = async (method, path, body, token = live.rootToken) =>
    callPeer(live.cluster, await waitUntil('a node is active', () => leaderIndex(live.cluster)), method, path, {
      token,
      body,
    });
  const admin: CredentialServers['admin'] = async (method, path, body) => {
    const reply = await request(method, path, body);
    if (reply.status < 300) return reply.body;
    throw new Error(`${method} ${path} answered ${reply.status}: ${JSON.stringify(reply.body)}`);
  };
  const post = (path: string, body: object = {}): Promise<unknown> => admin('POST', path, body);
  if (peers > 1) await waitForVoters(live);

  await mountKv(live, 'secret');
  const role = at(await admin('GET', 'database/roles/write'), 'data') as object;
  await post('database/roles/write', { ...role, default_ttl: BRIEF_TTL, max_ttl: BRIEF_TTL });
  for (const type of ['pki', 'ssh', 'transit']) await post(`sys/mounts/${type}`, { type });
  // Certificates are backdated by far more than a brief one lasts.
  await post('pki/root/generate/internal', {
    common_name: 'Test root',
    key_type: 'ec',
    ttl: '720h',
    not_before_duration: '1h',
  });
  await post('pki/roles/web', { allow_any_name: true, key_type: 'ec', key_bits: 256, not_before_duration: '5m' });
  await post('ssh/config/ca', { generate_signing_key: true, key_type: 'ed25519' });
  await post('ssh/roles/admin', {
    key_type: 'ca',
    allow_user_certificates: true,
    allowed_users: '*',
    ttl: '30m',
    not_before_duration: '5m',
  });
  const allow = (paths: readonly string[]): object => ({
    policy: paths.map((path) => `path "${path}" { capabilities = ["read", "update"] }`).join('\n'),
  });
  for (const [key, maxTtl] of [
    ['payments', '1h'],
    ['brief', BRIEF_TTL],
  ] as const) {
    const name = `quorate-key.transit.${key}`;
    await post(
      `sys/policies/acl/${name}`,
      allow(['renew', 'lookup', 'revoke'].map((verb) => `auth/token/${verb}-self`)),
    );
    await post(`auth/token/roles/${name}`, {
      allowed_policies: [name],
      orphan: true,
      token_no_default_policy: true,
      token_explicit_max_ttl: maxTtl,
    });
  }
  if (kubernetes !== undefined) await mountKubernetes(kubernetes, post);
  const paths = [
    'secret/data/*',
    'pki/issue/*',
    'pki/revoke-with-key',
    'ssh/sign/*',
    'kubernetes/*',
    'auth/token/create*',
  ];
  await post('sys/policies/acl/job', allow(paths));

  const createRole = async (
    name: string,
    ttl: string,
  ): Promise<{ readonly role_id: string; readonly secret_id: string }> => {
    const path = `auth/approle/role/${name}`;
    await post(path, {
      token_policies: ['job', 'quorate-db-read-login', 'quorate-db-write-login'],
      token_ttl: ttl,
      token_max_ttl: ttl,
    });
    const secretId = String(at(await post(`${path}/secret-id`), 'data', 'secret_id'));
    await writeFile(join(folder, name), secretId, { mode: 0o600 });
    return { role_id: String(at(await admin('GET', `${path}/role-id`), 'data', 'role_id')), secret_id: secretId };
  };
  const [long, brief] = [await createRole('long', '1h'), await createRole('brief', BRIEF_TTL)];
  // Concurrent first logins would race to create the entity, and its transit key for idempotency keys.
  const createToken = async (): Promise<string> =>
    String(at(await post('auth/approle/login', long), 'auth', 'client_token'));
  await createToken();
  await post('auth/approle/login', brief);
  await mkdir(join(runtime, 'home'));
  return {
    broker,
    kubernetes,
    request,
    admin,
    createToken,
    logins: {
      long: `approle,role-id=${long.role_id},secret-id-file=long`,
      brief: `approle,role-id=${brief.role_id},secret-id-file=brief`,
    },
    env: {
      BAO_ADDR: live.cluster.peers[0]?.address ?? '',
      BAO_CACERT: live.cluster.caFile,
      XDG_RUNTIME_DIR: runtime,
      HOME: join(runtime, 'home'),
    },
    agents: () => globSync(join(runtime, '*/agent')),
  };
}

async function mountKubernetes(api: ApiServer, post: (path: string, body?: object) => Promise<unknown>): Promise<void> {
  await api.send(
    'POST',
    '/api/v1/namespaces',
    JSON.stringify({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'apps' } }),
  );
  await post('sys/mounts/kubernetes', { type: 'kubernetes' });
  await post('kubernetes/config', {
    kubernetes_host: api.address,
    kubernetes_ca_cert: await api.authority(),
    disable_local_ca_jwt: true,
    service_account_jwt: api.token,
  });
  const rules = JSON.stringify({ rules: [{ apiGroups: [''], resources: ['pods'], verbs: ['list'] }] });
  await post('kubernetes/roles/reader', {
    allowed_kubernetes_namespaces: ['*'],
    token_default_ttl: '15m',
    generated_role_rules: rules,
  });
}
