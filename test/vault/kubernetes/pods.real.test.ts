import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { ROLE_ID_FILE } from '../../../src/ceremony-protocol/scripts/auth-method-schema.ts';
import { connectCluster } from '../../../src/cli/connect-cluster.ts';
import { loadConfig } from '../../../src/config/config.ts';
import { renderYaml } from '../../../src/core/documents/yaml.ts';
import { Secret } from '../../../src/core/secret.ts';
import { findLeader } from '../../../src/vault/cluster/find-leader.ts';
import type { Peer } from '../../../src/vault/cluster/peer.ts';
import { joinRaftCluster } from '../../../src/vault/raft/join.ts';
import { autoSeal } from '../../support/auto-seal.ts';
import { AUDIT_WRITES } from '../../support/ceremony.ts';
import { temporaryFolder } from '../../support/cluster.ts';
import { at } from '../../support/http.ts';
import { type Kubernetes, startKubernetes } from '../../support/kubernetes/cluster.ts';
import { Release, SELECTOR } from '../../support/kubernetes/release.ts';
import { serveRestarts } from '../../support/operations.ts';
import { processesNaming } from '../../support/processes.ts';
import { type Ended, errorCode, type Running, startQuorate } from '../../support/quorate.ts';
import { FLAVOUR, SERVER } from '../../support/server.ts';
import { waitUntil } from '../../support/wait.ts';

/* A real API server and the real kubectl, with real servers as the pods. The tests of a group depend on their order. */

const PODS = ['vault-0', 'vault-1', 'vault-2'];
const CUSTODIANS = ['alice', 'bo', 'chris'];
/** Makes the namespaces, and so the arguments of kubectl, unique on this machine. */
const PREFIX = `test-${process.pid}-`;
const EVERYTHING = 'path "*" { capabilities = ["create", "read", "update", "delete", "list", "sudo"] }';

interface Status {
  readonly peers: readonly {
    readonly name: string;
    readonly address: string;
    readonly state: string;
    readonly fault?: { readonly code: string; readonly message: string; readonly hint: string };
  }[];
  readonly remarks?: readonly { readonly code: string }[];
}

let kubernetes: Kubernetes;

const start = (cwd: string, args: readonly string[], env = {}): Running =>
  startQuorate(args, { cwd, env: { ...kubernetes.env, ...env } });
const run = (cwd: string, args: string, env = {}): Promise<Ended> => start(cwd, args.split(' '), env).ended;
const listKubectls = (): readonly number[] => processesNaming(`--namespace=${PREFIX}`);

async function succeed(cwd: string, args: string, env = {}): Promise<Ended> {
  const ended = await run(cwd, args, env);
  expect(ended.status, ended.stderr + ended.stdout).toBe(0);
  return ended;
}

async function readStatus(cwd: string): Promise<Status> {
  const { stdout, stderr } = await run(cwd, 'status --format json');
  expect(stdout, stderr).toContain('"peers"');
  return JSON.parse(stdout) as Status;
}

/** @returns a new folder with a quorate.yaml. */
async function describePods(pods: object, cluster: object = {}, folder?: string): Promise<string> {
  const cwd = folder ?? (await temporaryFolder());
  const prod = { kubernetes: { context: 'operator', selector: SELECTOR, ...pods }, roster: 'roster.yaml', ...cluster };
  await writeFile(join(cwd, 'quorate.yaml'), renderYaml({ clusters: { prod } }));
  return cwd;
}

async function connect(cwd: string): Promise<readonly Peer[]> {
  const { peers } = await connectCluster({}, await loadConfig(join(cwd, 'quorate.yaml')), kubernetes.env, cwd);
  onTestFinished(() => {
    for (const peer of peers) peer.close();
  });
  return peers;
}

/** Runs the init ceremony. @returns the files of the shares, and the login that remains. */
async function initialise(cwd: string): Promise<{ shareFiles: string[]; auth: object }> {
  const script = {
    'ceremony': 'init',
    'title': 'Init of pods',
    'cluster': 'prod',
    'shares': 3,
    'threshold': 2,
    'custodians': CUSTODIANS.map((name) => ({ name })),
    'insecure-plain-shares': true,
    'first-writes': [
      ...AUDIT_WRITES,
      { path: 'sys/auth/approle', data: { type: 'approle' } },
      { path: 'sys/mounts/quorate', data: { type: 'kv', options: { version: '2' } } },
      { path: 'sys/policies/acl/admin', data: { policy: EVERYTHING } },
      { path: 'sys/storage/raft/autopilot/configuration', data: { server_stabilization_time: '1s' } },
    ],
    'ceremony-login': { 'method': 'approle', 'role': 'admin', 'policies': ['admin'], 'secret-id-file': 'secret-id' },
  };
  await writeFile(join(cwd, 'init.yaml'), renderYaml(script));
  const { stdout } = await succeed(cwd, 'init init.yaml --format json');
  const [record = ''] = await readdir(join(cwd, 'records'));
  const shareFiles = CUSTODIANS.map((name) => join(cwd, 'records', record, 'issued', `${name}.share`));
  return { shareFiles, auth: at(JSON.parse(stdout), 'auth') as object };
}

const giveShares = (files: readonly string[]): string =>
  files
    .slice(0, 2)
    .map((file) => `--share-file ${file}`)
    .join(' ');

const countOpen = ({ peers }: Status): number => peers.filter(({ state }) => /^(?:active|standby)$/.test(state)).length;

beforeAll(async () => {
  kubernetes = await startKubernetes();
});

describe(`three ${SERVER} pods with TLS`, () => {
  const namespace = `${PREFIX}tls`;
  let release: Release;
  let cwd: string;
  let shareFiles: string[];
  let roleId: unknown;
  let token: string;

  beforeAll(async () => {
    release = await Release.install(kubernetes, { namespace, replicas: 3, certificateName: '*.vault-internal' });
    cwd = await describePods({ namespace }, { ca: release.caFile });
  });
  afterAll(() => release.stopAll());

  it('names the peers by pod', async () => {
    const { peers, remarks } = await readStatus(cwd);
    expect(peers.map(({ name, address, state }) => [name, address, state])).toEqual(
      PODS.map((pod) => [pod, `https://${pod}.vault-internal:${release.port}`, 'uninitialised']),
    );
    expect(remarks).toBeUndefined();
  });

  it.each([
    ['an untrusted CA', {}, false, /Specify its CA/],
    ['another name', { 'server-name': 'other.example' }, true, /server-name under kubernetes/],
    ['plaintext', { 'accept-plaintext': true }, false, /Remove accept-plaintext/],
  ])('refuses %s', async (_, pods, hasCa, hint) => {
    const { peers } = await readStatus(await describePods({ namespace, ...pods }, hasCa ? { ca: release.caFile } : {}));
    expect(peers.map(({ fault }) => fault?.hint)).toEqual(PODS.map((): unknown => expect.stringMatching(hint)));
  });

  it('joins and unseals all pods in the init ceremony', async () => {
    const result = await initialise(cwd);
    ({ shareFiles } = result);
    await describePods({ namespace }, { ca: release.caFile, auth: result.auth }, cwd);
    roleId = at(result.auth, 'role-id');
    expect(countOpen(await readStatus(cwd))).toBe(3);
  });

  it('follows the active node to another pod', async () => {
    const peers = await connect(cwd);
    const [first] = peers as [Peer];
    const body = {
      role_id: roleId,
      secret_id: (await readFile(join(cwd, 'secret-id'), 'utf8')).trim(),
    };
    token = String(
      at((await first.session().request('POST', 'auth/approle/login', body)).body, 'auth', 'client_token'),
    );
    const session = first.session(Secret.fromText(token));
    await waitUntil('all pods vote', async () => {
      return at(await session.read('sys/storage/raft/autopilot/state'), 'voters', 'length') === 3;
    });
    await session.write('sys/step-down', {});
    await waitUntil(
      'another pod is active',
      async () => ![undefined, first].includes((await findLeader(peers)).leader),
    );
    await succeed(cwd, `drill ${giveShares(shareFiles)}`);
  });

  it('runs a ceremony that writes, while the first pod is a standby', async () => {
    await succeed(cwd, 'rotate-keyring');
  });

  it('streams a snapshot from the active pod', async () => {
    const { leader } = await findLeader(await connect(cwd));
    const session = leader?.session(Secret.fromText(token));
    const snapshot = await session?.download('sys/storage/raft/snapshot', () => Promise.resolve());
    expect(snapshot?.size).toBeGreaterThan(10_000);
  });

  it('adopts the cluster', async () => {
    const folder = await temporaryFolder();
    const args = `adopt --yes --cluster prod --kube-namespace ${namespace} --ca ${release.caFile} --format json`;
    const adopted: unknown = JSON.parse((await succeed(folder, args, { VAULT_TOKEN: token })).stdout);
    expect(adopted).toMatchObject({ peers: PODS.map((name) => ({ name })), left: [{ code: 'roster' }] });
    const { clusters } = await loadConfig(join(folder, 'quorate.yaml'));
    expect(clusters['prod']).toMatchObject({ kubernetes: { context: 'operator', namespace }, peers: [] });
    const again = await succeed(folder, args, { VAULT_TOKEN: token });
    expect(JSON.parse(again.stdout)).toMatchObject({ file: { state: 'same' } });
    const moved = await run(folder, args.replace(namespace, 'other'), { VAULT_TOKEN: token });
    expect(errorCode(moved)).toBe('usage');
  });

  it('keeps a peer through the deletion and recreation of its pod', async () => {
    const [peer] = (await connect(cwd)) as [Peer];
    const expectFault = (message: string): Promise<void> =>
      expect(peer.sealStatus()).rejects.toMatchObject({ code: 'server-unreachable', message });
    expect(await peer.sealStatus()).toMatchObject({ sealed: false });
    await release.stopServer('vault-0');
    await expectFault(`vault-0 refused the connection on port ${release.port}`);
    await release.startPod('vault-0');
    expect(await peer.sealStatus()).toMatchObject({ sealed: true });
    await release.deletePod('vault-0');
    await expectFault(`vault-0 does not exist in the namespace ${namespace}`);
    expect((await readStatus(cwd)).peers.map(({ name, state }) => [name, state === 'unreachable'])).toEqual(
      PODS.map((pod) => [pod, pod === 'vault-0']),
    );
    await release.createPod('vault-0');
    await expectFault('vault-0 is not running: the pod is Pending');
    await release.startPod('vault-0');
    expect(await peer.sealStatus()).toMatchObject({ initialised: true, sealed: true });
  });

  it('replaces a kubectl whose pod was recreated between two requests', async () => {
    const [peer] = (await connect(cwd)) as [Peer];
    await peer.sealStatus();
    await release.deletePod('vault-0');
    await release.createPod('vault-0');
    await release.startPod('vault-0');
    expect(await peer.sealStatus()).toMatchObject({ sealed: true });
  });

  it('unseals the recreated pod', async () => {
    await succeed(cwd, `unseal ${giveShares(shareFiles)}`);
    expect(countOpen(await readStatus(cwd))).toBe(3);
  });

  it('restarts the pods one at a time, and saves a snapshot of them', async () => {
    const recreated: string[] = [];
    const command = await serveRestarts({
      peers: PODS.map((name) => ({ name })),
      async restart(index) {
        const pod = PODS[index] ?? '';
        await release.deletePod(pod);
        await release.createPod(pod);
        await release.startPod(pod);
        recreated.push(pod);
      },
    });
    await waitUntil(
      'the cluster passes the checks',
      async () => (await run(cwd, `drill ${giveShares(shareFiles)}`)).status === 0,
    );
    await succeed(cwd, `restart --restart-command ${command} ${giveShares(shareFiles)}`);
    expect([recreated.toSorted(), countOpen(await readStatus(cwd))]).toEqual([PODS, 3]);
    await succeed(cwd, 'snapshot save backups');
  });

  it('reports a join that fails', async () => {
    await release.scale(4);
    await release.createPod('vault-3');
    await release.startPod('vault-3');
    const peers = await connect(cwd);
    const [active, empty] = [(await findLeader(peers)).leader, peers[3]] as [Peer, Peer];
    await expect(joinRaftCluster(empty, { ...active, certificateName: 'other.example' })).rejects.toMatchObject({
      code: 'server-error',
    });
    expect(await empty.sealStatus()).toMatchObject({ initialised: false });
  });

  it('joins a new pod when it unseals', async () => {
    await succeed(cwd, `unseal ${giveShares(shareFiles)}`);
    expect(countOpen(await readStatus(cwd))).toBe(4);
  });

  it('does not adopt a StatefulSet that lacks members of the cluster', async () => {
    await release.scale(2);
    await release.deletePod('vault-3');
    await kubernetes.send('PATCH', `/api/v1/namespaces/${namespace}/pods/vault-2`, { metadata: { labels: null } });
    const args = `adopt --check --kube-namespace ${namespace} --ca ${release.caFile}`;
    expect(errorCode(await run(await temporaryFolder(), args, { VAULT_TOKEN: token }))).toBe('cluster-mismatch');
  });
});

describe(`${SERVER} pods without TLS`, () => {
  const namespace = `${PREFIX}plain`;
  const accepted = { namespace, 'accept-plaintext': true };
  let release: Release;
  let cwd: string;
  let shareFiles: string[];

  beforeAll(async () => {
    // One pod joins by itself, at the same time as quorate tells it to.
    const configure = (pod: string, own: Release): { raft?: string } =>
      pod === 'vault-1' ? { raft: `retry_join { leader_api_addr = "http://${own.ipOf('vault-0')}:${own.port}" }` } : {};
    release = await Release.install(kubernetes, { namespace, replicas: 2, configure });
    cwd = await describePods(accepted);
  });
  afterAll(() => release.stopAll());

  it('refuses plaintext until it is accepted', async () => {
    const { peers } = await readStatus(await describePods({ namespace }));
    expect(peers[0]?.fault).toMatchObject({ code: 'server-identity' });
    expect(peers[0]?.fault?.hint).toContain('accept-plaintext: true');
    const adopted = await run(await temporaryFolder(), `adopt --yes --kube-namespace ${namespace}`);
    expect(errorCode(adopted)).toBe('server-identity');
    expect(adopted.stderr).toContain('--accept-plaintext');
  });

  it('states the plaintext hop in the status and in the record', async () => {
    expect((await readStatus(cwd)).remarks).toMatchObject([{ code: 'plaintext' }]);
    ({ shareFiles } = await initialise(cwd));
    const [record = ''] = await readdir(join(cwd, 'records'));
    expect(await readFile(join(cwd, 'records', record, 'record.jsonl'), 'utf8')).toContain('The pods have no TLS');
    expect(countOpen(await readStatus(cwd))).toBe(2);
  });

  it('writes the acceptance when it adopts the cluster', async () => {
    const folder = await temporaryFolder();
    const [record = ''] = await readdir(join(cwd, 'records'));
    const roleId = (await readFile(join(cwd, 'records', record, ROLE_ID_FILE), 'utf8')).trim();
    const login = `--login approle,role-id=${roleId},secret-id-file=${join(cwd, 'secret-id')}`;
    const { stderr } = await succeed(folder, `adopt --yes --kube-namespace ${namespace} --accept-plaintext ${login}`);
    expect(stderr).toContain('The pods have no TLS');
    expect((await loadConfig(join(folder, 'quorate.yaml'))).clusters[FLAVOUR]?.kubernetes).toMatchObject(accepted);
  });

  it("leaves no share or secret id in the API server's audit log", async () => {
    const log = await kubernetes.readAuditLog();
    expect(log).toContain(`/namespaces/${namespace}/pods/vault-0/portforward`);
    for (const file of [...shareFiles, join(cwd, 'secret-id')]) {
      expect(log.includes((await readFile(file, 'utf8')).trim())).toBe(false);
    }
  });

  it.each(['SIGINT', 'SIGKILL'] as const)('leaves no kubectl after %s', async (signal) => {
    await release.stopServer('vault-1');
    await release.startPod('vault-1');
    const env = { ...kubernetes.env, VAULT_TOKEN: 'not-for-kubectl' };
    const waiting = startQuorate(['unseal', '--share-fd', '3'], { cwd, env, pipes: 1 });
    const forwards = await waitUntil('kubectl forwards to the sealed pod', () => {
      const found = processesNaming(`--namespace=${namespace}\0port-forward\0--address=127.0.0.1\0pod/vault-1`);
      // kubectl and its guard.
      return found.length === 2 && found;
    });
    for (const pid of forwards) expect(await readFile(`/proc/${pid}/environ`, 'utf8')).not.toContain('not-for-kubectl');
    waiting.child.kill(signal);
    await waiting.ended;
    await waitUntil('kubectl has exited', () => listKubectls().length === 0);
  });

  it.each([
    ['a missing kubectl', {}, 'program-missing', /kubectl is not on PATH/, { PATH: '/nonexistent' }],
    ['an unknown context', { context: 'staging' }, 'cluster-unknown', /no context staging/, {}],
    ['an expired login', { context: 'expired' }, 'kubernetes-denied', /Log in to Kubernetes/, {}],
    ['a user without a Role', { context: 'outsider' }, 'kubernetes-denied', /is forbidden/, {}],
    ['a selector without a match', { selector: 'app=none' }, 'cluster-unknown', /matches no pod/, {}],
  ])('explains %s', async (_, pods, code, text, env) => {
    const ended = await run(await describePods({ ...accepted, ...pods }), 'status', env);
    expect(errorCode(ended)).toBe(code);
    expect(ended.stderr.replaceAll(/\s+/g, ' ')).toMatch(text);
  });

  it('explains a Role without port-forward', async () => {
    const { peers } = await readStatus(await describePods({ ...accepted, context: 'viewer' }));
    expect(peers.map(({ fault }) => fault?.code)).toEqual(['kubernetes-denied', 'kubernetes-denied']);
  });

  it('finds the StatefulSet from one of its pods', async () => {
    await release.deletePod('vault-1');
    const { peers } = await readStatus(await describePods({ ...accepted, selector: 'component=server' }));
    expect(peers.map(({ name }) => name)).toEqual(['vault-0', 'vault-1']);
  });

  it('lists the peers while no pod but a backup job exists', async () => {
    await release.deletePod('vault-0');
    await release.createPod('vault-backup-1', { kind: 'Job', name: 'vault-backup' });
    expect((await readStatus(cwd)).peers.map(({ state }) => state)).toEqual(['unreachable', 'unreachable']);
  });

  it.each([
    [
      'the agent injector',
      'ReplicaSet',
      'vault-agent-injector',
      /not servers of a StatefulSet: vault-agent-injector-0/,
    ],
    ['a second release', 'StatefulSet', 'other', /several StatefulSets: other, vault/],
  ])('refuses a selector that matches %s', async (_, kind, name, text) => {
    await release.createPod(`${name}-0`, { kind, name });
    const ended = await run(cwd, 'status');
    await release.deletePod(`${name}-0`);
    expect(errorCode(ended)).toBe('cluster-unknown');
    expect(ended.stderr.replaceAll(/\s+/g, ' ')).toMatch(text);
  });
});

describe(`${SERVER} pods with auto-unseal`, () => {
  it('joins them in the init ceremony, with the configured server name', async () => {
    const namespace = `${PREFIX}auto`;
    const top = await autoSeal('pods');
    const options = { namespace, replicas: 2, certificateName: 'vault.example', configure: () => ({ top }) };
    const release = await Release.install(kubernetes, options);
    const cwd = await describePods({ namespace, 'server-name': 'vault.example' }, { ca: release.caFile });
    await initialise(cwd);
    expect(countOpen(await readStatus(cwd))).toBe(2);
  });
});

afterAll(() => waitUntil('no kubectl is left', () => listKubectls().length === 0));
