import { execFile, spawn } from 'node:child_process';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { delimiter, dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { generateClusterCertificates } from '../../../src/local-cluster/certificates.ts';
import { reserveFreePorts } from '../../../src/local-cluster/ports.ts';
import { atThisEnd } from '../at-end.ts';
import { temporaryFolder } from '../cluster.ts';
import { forged } from '../forge.ts';
import { startApiServer } from '../kubernetes.ts';
import { isListening, waitUntil } from '../wait.ts';

export const NODE = 'node-1';
/** The contexts of the kubeconfig, each with a user of the same name. A release gives each its own Role. */
export const USERS = ['operator', 'viewer', 'outsider'] as const;

export interface Kubernetes {
  /** Sends a request as the administrator, and throws unless it succeeds. */
  readonly send: (method: string, path: string, body?: object) => Promise<unknown>;
  /** The kubelet's folder of running pods: see kubelet/main.go. */
  readonly sandboxes: string;
  /** The variables with which a program finds kubectl and its configuration. */
  readonly env: Readonly<Record<string, string>>;
  /** Reads the API server's audit log, which has all request and response bodies. */
  readonly readAuditLog: () => Promise<string>;
}

/** Starts an API server with one node, whose kubelet only forwards ports. No controller runs. */
export async function startKubernetes(): Promise<Kubernetes> {
  const folder = await temporaryFolder();
  const path = (name: string): string => join(folder, name);
  const program = (name: string): string => forged('kubernetes', name) ?? name;
  const policy = { apiVersion: 'audit.k8s.io/v1', kind: 'Policy', rules: [{ level: 'RequestResponse' }] };
  await writeFile(path('policy.json'), JSON.stringify(policy));
  const [api, kubeletPort] = await Promise.all([
    startApiServer({ server: program('kube-apiserver'), etcd: program('etcd') }, [
      '--disable-admission-plugins=ServiceAccount',
      `--audit-policy-file=${path('policy.json')}`,
      `--audit-log-path=${path('audit.log')}`,
    ]),
    startKubelet(folder),
  ]);
  const send: Kubernetes['send'] = async (method, target, body) => {
    const reply = await api.send(method, target, body && JSON.stringify(body));
    if (reply.status >= 300) throw new Error(`${method} ${target}: ${JSON.stringify(reply.body)}`);
    return reply.body;
  };
  await send('POST', '/api/v1/nodes', {
    metadata: { name: NODE },
    status: {
      addresses: [{ type: 'InternalIP', address: '127.0.0.1' }],
      daemonEndpoints: { kubeletEndpoint: { Port: kubeletPort } },
    },
  });
  const cluster = { 'server': api.address, 'certificate-authority-data': btoa(await api.authority()) };
  const kubeconfig = {
    'apiVersion': 'v1',
    'kind': 'Config',
    'current-context': 'operator',
    'clusters': [{ name: 'test', cluster }],
    'users': [
      ...USERS.map((name) => ({ name, user: { token: api.token, as: name } })),
      { name: 'expired', user: { token: 'expired' } },
    ],
    'contexts': [...USERS, 'expired'].map((name) => ({ name, context: { cluster: 'test', user: name } })),
  };
  await writeFile(path('kubeconfig'), JSON.stringify(kubeconfig), { mode: 0o600 });
  return {
    send,
    sandboxes: path('sandboxes'),
    env: {
      PATH: [dirname(program('kubectl')), process.env['PATH']].join(delimiter),
      HOME: folder,
      KUBECONFIG: path('kubeconfig'),
    },
    readAuditLog: () => readFile(path('audit.log'), 'utf8'),
  };
}

/** @returns its port. */
async function startKubelet(folder: string): Promise<number> {
  const [program = '', certificate = '', key = '', sandboxes = ''] = ['kubelet', 'tls.crt', 'tls.key', 'sandboxes'].map(
    (name) => join(folder, name),
  );
  await promisify(execFile)(forged('go', 'go') ?? 'go', ['build', '-mod=readonly', '-o', program, '.'], {
    cwd: join(import.meta.dirname, 'kubelet'),
  });
  const [identity] = (await generateClusterCertificates([NODE])).peers;
  await writeFile(certificate, identity?.certificate ?? '');
  await writeFile(key, identity?.key.exposeText() ?? '', { mode: 0o600 });
  await mkdir(sandboxes);
  const [port = 0] = await reserveFreePorts(1);
  const child = spawn(program, [`127.0.0.1:${port}`, certificate, key, sandboxes], { stdio: 'ignore' });
  atThisEnd(() => child.kill('SIGKILL'));
  await waitUntil('the kubelet listens', () => isListening(port));
  return port;
}
