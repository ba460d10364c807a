import { existsSync } from 'node:fs';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import type { ExecRunReport } from '../../../src/credentials/exec-run-report.ts';
import { logInFrom, sharedBench } from '../../support/access.ts';
import { unsealPeer } from '../../support/cluster.ts';
import { startCuttingProxy } from '../../support/cutting-proxy.ts';
import { forged } from '../../support/forge.ts';
import { at } from '../../support/http.ts';
import { type ApiServer, startApiServer } from '../../support/kubernetes.ts';
import { errorCode, quorate, type Running, startQuorate } from '../../support/quorate.ts';
import { SERVER } from '../../support/server.ts';
import { waitUntil } from '../../support/wait.ts';

const [server = '', etcd = ''] = [forged('kubernetes', 'kube-apiserver'), forged('kubernetes', 'etcd')];
const HERE = '127.0.0.1';
const ACCOUNTS = '/api/v1/namespaces/apps/serviceaccounts';
const PODS = '/api/v1/namespaces/apps/pods';

describe.skipIf(server === '' || etcd === '')(`exec --kubernetes on ${SERVER}`, () => {
  const shared = sharedBench({ shares: 1, threshold: 1 });
  let api: ApiServer;
  let job = '';

  beforeAll(async () => {
    const bench = await shared();
    const { asRoot } = bench;
    api = await startApiServer({ server, etcd });
    for (const [path, name] of [
      ['/api/v1/namespaces', 'apps'],
      [ACCOUNTS, 'deployer'],
    ] as const) {
      const kind = name === 'apps' ? 'Namespace' : 'ServiceAccount';
      const made = await api.send('POST', path, JSON.stringify({ apiVersion: 'v1', kind, metadata: { name } }));
      expect(made.status).toBe(201);
    }
    await asRoot('POST', 'sys/mounts/kubernetes', { type: 'kubernetes' });
    const config = {
      kubernetes_host: api.address,
      kubernetes_ca_cert: await api.authority(),
      disable_local_ca_jwt: true,
    };
    expect((await asRoot('POST', 'kubernetes/config', { ...config, service_account_jwt: api.token })).status).toBe(204);
    const rules = JSON.stringify({ rules: [{ apiGroups: [''], resources: ['pods'], verbs: ['list'] }] });
    const common = { allowed_kubernetes_namespaces: ['*'], token_default_ttl: '15m' };
    await asRoot('POST', 'kubernetes/roles/reader', { ...common, generated_role_rules: rules });
    await asRoot('POST', 'kubernetes/roles/lasting', { ...common, service_account_name: 'deployer' });
    // A job with an identity, and with the store for idempotency keys.
    const roles = [
      { name: 'ci', method: 'approle', allow: { 'kubernetes/creds/*': ['update'], 'sys/leases/*': ['update'] } },
    ];
    await bench.write('build.yaml', { name: 'build', network: [`${HERE}/32`], roles });
    const made = await bench.access('setup', 'build.yaml', '--yes');
    expect(made.status, made.stderr).toBe(0);
    const secret = await asRoot('POST', 'auth/approle/role/ci/secret-id', {});
    const login = await logInFrom(bench, HERE, String(at(secret.body, 'data', 'secret_id')));
    job = String(at(login.body, 'auth', 'client_token'));
    const more = ['kubernetes/config', 'auth/token/create', 'auth/token/renew-self', 'sys/capabilities-self'];
    const policy = more.map((path) => `path "${path}" { capabilities = ["read", "update"] }`).join('\n');
    await asRoot('PUT', 'sys/policies/acl/more', { policy });
    const entity = `identity/entity/id/${String(at(login.body, 'auth', 'entity_id'))}`;
    await asRoot('POST', entity, { policies: ['more', 'quorate-access.build'] });
  });

  let number = 0;
  /** Starts a program that has copied its kubeconfig, and waits until a file is removed, at the latest with its folder. */
  const start = async (words: readonly string[], env: Readonly<Record<string, string>> = {}) => {
    const { folder, live } = await shared();
    const name = `run-${(number += 1)}`;
    const file = (ending: string): string => join(folder, `${name}.${ending}`);
    const script = `cp "$KUBECONFIG" ${name}.json; touch ${name}.runs; while [ -e ${name}.runs ]; do sleep 0.1; done`;
    const given = { BAO_ADDR: live.cluster.peers[0]?.address ?? '', BAO_CACERT: live.cluster.caFile, BAO_TOKEN: job };
    const running: Running = startQuorate(
      ['exec', '--kubernetes', ...words, '--receipt', `${name}.receipt`, '--', 'sh', '-c', script],
      { cwd: folder, env: { ...given, ...env } },
    );
    await Promise.race([waitUntil('the program runs', () => existsSync(file('runs'))), running.ended]);
    return {
      running,
      config: async (): Promise<unknown> => JSON.parse(await readFile(file('json'), 'utf8')),
      stop: async (): Promise<ExecRunReport> => {
        await rm(file('runs'));
        const ended = await running.ended;
        expect(ended.status, ended.stderr).toBe(0);
        return JSON.parse(await readFile(file('receipt'), 'utf8')) as ExecRunReport;
      },
    };
  };
  const tokenOf = (config: unknown): string => String(at(config, 'users', 0, 'user', 'token'));
  /** Service accounts that the server made, and has not removed. */
  const made = async (): Promise<readonly string[]> => {
    const { body } = await api.send('GET', ACCOUNTS);
    return (at(body, 'items') as object[])
      .map((one) => String(at(one, 'metadata', 'name')))
      .filter((name) => name !== 'deployer');
  };

  it('gives a program a service account of its own, and removes it', async () => {
    const { config, stop } = await start(['reader,namespace=apps']);
    const given = await config();
    const token = tokenOf(given);
    const cluster = {
      'server': api.address,
      'certificate-authority-data': Buffer.from(await api.authority()).toString('base64'),
    };
    expect(at(given, 'clusters', 0, 'cluster')).toEqual(cluster);
    expect(at(given, 'contexts', 0, 'context', 'namespace')).toBe('apps');
    expect((await api.send('GET', PODS, undefined, token)).status).toBe(200);
    expect((await api.send('GET', ACCOUNTS, undefined, token)).status).toBe(403);
    expect(await made()).toHaveLength(1);
    const receipt = await stop();
    expect(receipt).toMatchObject({ credentials: [{ kind: 'kubernetes', revoked: true }], proved: true });
    expect(JSON.stringify(receipt)).not.toContain(token);
    expect(await made()).toEqual([]);
    await waitUntil(
      'Kubernetes has forgotten the token',
      async () => (await api.send('GET', PODS, undefined, token)).status === 401,
    );
  });

  it('says that the token of an account that stays can only expire', async () => {
    const { stop } = await start(['lasting,namespace=apps']);
    expect(await stop()).toMatchObject({
      credentials: [{ account: 'apps/deployer', revoked: 'expires' }],
      proved: false,
    });
  });

  it('leaves no account where a reply was lost, or the server restarts meanwhile', async () => {
    const { live } = await shared();
    const wire = await startCuttingProxy(live.cluster);
    void wire.cut({ method: 'POST', path: 'kubernetes/creds/reader', fault: { kind: 'before-reply' } });
    const { stop } = await start(['reader,namespace=apps'], { BAO_ADDR: wire.address });
    await waitUntil('the first account is removed', async () => (await made()).length === 1);
    await live.cluster.restart(0);
    await unsealPeer(live, 0);
    expect(await stop()).toMatchObject({ proved: true });
    expect(await made()).toEqual([]);
  });

  it('has the account removed soon after quorate is killed', async () => {
    const { running } = await start(['reader,namespace=apps', '--token-ttl', '5s']);
    expect(await made()).toHaveLength(1);
    running.child.kill('SIGKILL');
    await waitUntil('the account is removed', async () => (await made()).length === 0);
  });

  it('gives a repeated job the account that the killed one had', async () => {
    const words = ['reader,namespace=apps', '--idempotency-key', 'job-1'];
    const first = await start(words);
    first.running.child.kill('SIGKILL');
    const second = await start(words);
    expect(await second.config()).toEqual(await first.config());
    expect(await second.stop()).toMatchObject({ proved: true });
    expect(await made()).toEqual([]);
  });

  it('starts the program again with another account, where the login ends first', async () => {
    const { asRoot, folder, live } = await shared();
    const times = { token_ttl: '8s', token_max_ttl: '8s' };
    await asRoot('POST', 'auth/approle/role/brief', { ...times, token_policies: ['more', 'quorate-access.build.ci'] });
    const id = String(at((await asRoot('GET', 'auth/approle/role/brief/role-id')).body, 'data', 'role_id'));
    const { body } = await asRoot('POST', 'auth/approle/role/brief/secret-id', {});
    await writeFile(join(folder, 'brief'), String(at(body, 'data', 'secret_id')), { mode: 0o600 });
    const script = 'cat "$KUBECONFIG" >> configs; [ "$(wc -l < configs)" = 2 ] && exit 3; exec sleep 300';
    const login = `approle,role-id=${id},secret-id-file=brief`;
    const words = ['--kubernetes', 'reader,namespace=apps', '--on-expiry', 'restart', '--login', login];
    const env = { BAO_ADDR: live.cluster.peers[0]?.address ?? '', BAO_CACERT: live.cluster.caFile };
    const ended = await quorate(['exec', ...words, '--', 'sh', '-c', script], { cwd: folder, env });
    expect(ended.status, ended.stderr).toBe(3);
    const configs = (await readFile(join(folder, 'configs'), 'utf8')).trim().split('\n');
    expect(new Set(configs.map((text) => tokenOf(JSON.parse(text)))).size).toBe(2);
    expect(await made()).toEqual([]);
  });

  it('takes the place of the cluster from the command line, where the login may not read it', async () => {
    const { asRoot, folder } = await shared();
    const paths = ['kubernetes/creds/reader', 'sys/leases/revoke', 'sys/leases/lookup'];
    const policy = paths.map((path) => `path "${path}" { capabilities = ["update"] }`).join('\n');
    await asRoot('PUT', 'sys/policies/acl/least', { policy });
    const { body } = await asRoot('POST', 'auth/token/create', { policies: ['least'], ttl: '10m' });
    const env = { BAO_TOKEN: String(at(body, 'auth', 'client_token')) };
    for (const words of ['reader,namespace=apps', `reader,server=${api.address.replace('https', 'http')}`]) {
      const refused = await (await start([words], env)).running.ended;
      expect([refused.status, errorCode(refused)], refused.stderr).toEqual([125, 'usage']);
    }
    await writeFile(join(folder, 'kubernetes.pem'), await api.authority());
    const { config, stop } = await start([`reader,namespace=apps,server=${api.address},ca=kubernetes.pem`], env);
    expect((await api.send('GET', PODS, undefined, tokenOf(await config()))).status).toBe(200);
    expect(await stop()).toMatchObject({ proved: true });
    await rm(join(folder, 'kubernetes.pem'));
  });
});
