import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { reserveFreePorts } from '../../../src/local-cluster/ports.ts';
import { atThisEnd } from '../at-end.ts';
import { temporaryFolder } from '../cluster.ts';
import { FLAVOUR, serverBinary } from '../server.ts';
import { waitUntil } from '../wait.ts';
import { type Kubernetes, NODE } from './cluster.ts';

/** The Role of docs/kubernetes.md. */
const RULES = [
  { apiGroups: [''], resources: ['pods'], verbs: ['get', 'list'] },
  { apiGroups: ['apps'], resources: ['statefulsets'], verbs: ['get', 'list'] },
  { apiGroups: [''], resources: ['pods/portforward'], verbs: ['get', 'create'] },
];
const LABELS = { 'app.kubernetes.io/name': FLAVOUR, 'app.kubernetes.io/instance': 'vault' };
const POD_LABELS = { ...LABELS, component: 'server' };
export const SELECTOR = `app.kubernetes.io/name=${FLAVOUR}`;

interface ReleaseOptions {
  readonly namespace: string;
  readonly replicas: number;
  /** The DNS name in the pods' certificate. Without it, the pods have no TLS. */
  readonly certificateName?: string;
  /** More HCL for a pod: at the top level, and inside the Raft stanza. */
  readonly configure?: (pod: string, release: Release) => { readonly top?: string; readonly raft?: string };
}

/**
 * The objects of a Helm release with Raft storage, and a real server for each pod. The test acts as the StatefulSet
 * controller. As in the charts, all pods use one port, advertise their IP address, and have no retry_join.
 */
export class Release {
  readonly #kubernetes: Kubernetes;
  readonly #options: ReleaseOptions;
  readonly #servers = new Map<string, ChildProcess>();
  readonly #addresses = new Map<string, string>();
  readonly #clusterPorts = new Map<string, number>();
  #lastHost = 1;
  readonly folder: string;
  readonly port: number;

  private constructor(kubernetes: Kubernetes, options: ReleaseOptions, folder: string, port: number) {
    this.#kubernetes = kubernetes;
    this.#options = options;
    this.folder = folder;
    this.port = port;
  }

  static async install(kubernetes: Kubernetes, options: ReleaseOptions): Promise<Release> {
    const [port = 0] = await reserveFreePorts(1);
    const release = new Release(kubernetes, options, await temporaryFolder(), port);
    atThisEnd(() => release.stopAll());
    await release.#createObjects();
    if (options.certificateName !== undefined) await createCertificate(release.folder, options.certificateName);
    for (let index = 0; index < options.replicas; index += 1) await release.createPod(`vault-${index}`);
    await Promise.all(Array.from({ length: options.replicas }, (_, index) => release.startPod(`vault-${index}`)));
    return release;
  }

  get caFile(): string {
    return join(this.folder, 'ca.pem');
  }

  ipOf(pod: string): string {
    return this.#addresses.get(pod) ?? '';
  }

  /** Creates a Pending pod, with a new IP address. @param owner by default the release's StatefulSet. */
  async createPod(
    name: string,
    owner = { kind: 'StatefulSet', name: 'vault' },
    labels: object = POD_LABELS,
  ): Promise<void> {
    this.#lastHost += 1;
    this.#addresses.set(name, `127.0.0.${this.#lastHost}`);
    await this.#kubernetes.send('POST', this.#podPath(''), {
      metadata: { name, labels, ownerReferences: [{ apiVersion: 'apps/v1', uid: randomUUID(), ...owner }] },
      spec: { ...this.#podSpec(), nodeName: NODE },
    });
  }

  /** Marks a pod as Running, and starts its server on the pod's earlier data, if there is any. */
  async startPod(name: string): Promise<void> {
    await writeFile(this.#sandbox(name), this.ipOf(name));
    const status = { phase: 'Running', podIP: this.ipOf(name), podIPs: [{ ip: this.ipOf(name) }] };
    await this.#kubernetes.send('PATCH', `${this.#podPath(name)}/status`, { status });
    const cwd = join(this.folder, name);
    await mkdir(join(cwd, 'data'), { recursive: true });
    await writeFile(join(cwd, 'server.hcl'), await this.#configure(name));
    const server = spawn(await serverBinary(), ['server', '-config=server.hcl'], { cwd });
    this.#servers.set(name, server);
    let log = '';
    for (const stream of [server.stdout, server.stderr])
      stream.on('data', (chunk: Buffer) => (log += chunk.toString()));
    await waitUntil(`${name} has started`, () => {
      if (server.exitCode !== null) throw new Error(`${name} exited: ${log}`);
      return log.includes('server started!');
    });
  }

  /** Kills the server. The pod stays Running, as it does while a container restarts. */
  async stopServer(name: string): Promise<void> {
    const server = this.#servers.get(name);
    this.#servers.delete(name);
    if (server?.kill('SIGKILL') === true) await once(server, 'exit');
  }

  async deletePod(name: string): Promise<void> {
    await this.stopServer(name);
    await rm(this.#sandbox(name), { force: true });
    await this.#kubernetes.send('DELETE', `${this.#podPath(name)}?gracePeriodSeconds=0`);
  }

  async scale(replicas: number): Promise<void> {
    const path = `/apis/apps/v1/namespaces/${this.#options.namespace}/statefulsets/vault`;
    await this.#kubernetes.send('PATCH', path, { spec: { replicas } });
  }

  async stopAll(): Promise<void> {
    await Promise.all([...this.#servers.keys()].map((name) => this.stopServer(name)));
  }

  async #createObjects(): Promise<void> {
    const { send } = this.#kubernetes;
    const { namespace, replicas } = this.#options;
    await send('POST', '/api/v1/namespaces', { metadata: { name: namespace } });
    const rbac = `/apis/rbac.authorization.k8s.io/v1/namespaces/${namespace}`;
    for (const [name, rules] of Object.entries({ operator: RULES, viewer: RULES.slice(0, 2) })) {
      await send('POST', `${rbac}/roles`, { metadata: { name }, rules });
      const binding = { roleRef: { kind: 'Role', name }, subjects: [{ kind: 'User', name }] };
      await send('POST', `${rbac}/rolebindings`, { metadata: { name }, ...binding });
    }
    await send('POST', `/apis/apps/v1/namespaces/${namespace}/statefulsets`, {
      metadata: { name: 'vault', labels: LABELS },
      spec: {
        replicas,
        serviceName: 'vault-internal',
        selector: { matchLabels: POD_LABELS },
        template: { metadata: { labels: POD_LABELS }, spec: this.#podSpec() },
      },
    });
  }

  #podPath(name: string): string {
    return `/api/v1/namespaces/${this.#options.namespace}/pods${name === '' ? '' : `/${name}`}`;
  }

  #sandbox(name: string): string {
    return join(this.#kubernetes.sandboxes, `${this.#options.namespace}.${name}`);
  }

  get #scheme(): string {
    return this.#options.certificateName === undefined ? 'http' : 'https';
  }

  #podSpec(): object {
    return {
      containers: [{ name: 'vault', image: 'vault', ports: [{ name: this.#scheme, containerPort: this.port }] }],
    };
  }

  /** A pod keeps its cluster address when it is recreated, as its DNS name does in the charts. */
  async #configure(name: string): Promise<string> {
    const clusterPort = this.#clusterPorts.get(name) ?? (await reserveFreePorts(1))[0] ?? 0;
    this.#clusterPorts.set(name, clusterPort);
    const { top = '', raft = '' } = this.#options.configure?.(name, this) ?? {};
    const tls = 'tls_cert_file = "../tls.crt"\n  tls_key_file = "../tls.key"';
    return `api_addr = "${this.#scheme}://${this.ipOf(name)}:${this.port}"
cluster_addr = "https://127.0.0.1:${clusterPort}"
${FLAVOUR === 'vault' ? 'disable_mlock = true' : 'audit "file" "main" {\n  options { file_path = "audit.log" }\n}'}
listener "tcp" {
  address = "${this.ipOf(name)}:${this.port}"
  cluster_address = "127.0.0.1:${clusterPort}"
  ${this.#scheme === 'https' ? tls : 'tls_disable = 1'}
}
storage "raft" {
  path = "data"
  performance_multiplier = "1"
  autopilot_reconcile_interval = "200ms"
  autopilot_update_interval = "100ms"
  ${raft}
}
${top}
`;
  }
}

/** Writes ca.pem, and tls.crt and tls.key for one DNS name and no IP address. */
async function createCertificate(cwd: string, name: string): Promise<void> {
  const request = 'req -x509 -days 2 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256';
  const leaf = `-CA ca.pem -CAkey ca.key -addext subjectAltName=DNS:${name} -addext basicConstraints=CA:FALSE`;
  for (const args of [
    '-subj /CN=ca -keyout ca.key -out ca.pem',
    `-subj /CN=pod -keyout tls.key -out tls.crt ${leaf}`,
  ]) {
    await promisify(execFile)('openssl', `${request} ${args}`.split(' '), { cwd });
  }
}
