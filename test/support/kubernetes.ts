import { generateKeyPairSync, randomBytes } from 'node:crypto';
import { type ChildProcess, spawn } from 'node:child_process';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { request } from 'node:https';
import { join } from 'node:path';
import { reserveFreePorts } from '../../src/local-cluster/ports.ts';
import { atEnd } from './at-end.ts';
import { temporaryFolder } from './cluster.ts';
import { waitUntil } from './wait.ts';

/** What the API server said. */
interface ApiReply {
  readonly status: number;
  readonly body: unknown;
  readonly warnings: readonly string[];
}

export interface ApiServer {
  /** @param body YAML or JSON; for PATCH, a JSON merge patch. @param token another one than the administrator's. */
  readonly send: (method: string, path: string, body?: string, token?: string) => Promise<ApiReply>;
  readonly address: string;
  /** The authority of its certificate, in PEM. */
  readonly authority: () => Promise<string>;
  /** The administrator's. */
  readonly token: string;
}

const running: ChildProcess[] = [];
atEnd(() => {
  for (const one of running.splice(0)) one.kill('SIGKILL');
});

/** A Kubernetes API server over an etcd of its own, on this machine alone. No kubelet runs anything. */
export async function startApiServer(
  programs: { readonly server: string; readonly etcd: string },
  flags: readonly string[] = [],
): Promise<ApiServer> {
  const folder = await temporaryFolder();
  const [port = 0, clients = 0, peers = 0] = await reserveFreePorts(3);
  const token = randomBytes(16).toString('hex');
  const key = join(folder, 'accounts.pem');
  const pem = generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({ type: 'pkcs8', format: 'pem' });
  await writeFile(key, pem, { mode: 0o600 });
  await writeFile(join(folder, 'tokens.csv'), `${token},admin,admin,"system:masters"\n`, { mode: 0o600 });
  await mkdir(join(folder, 'tls'));
  const [clientUrl, peerUrl] = [clients, peers].map((one) => `http://127.0.0.1:${one}`);
  start(programs.etcd, [
    `--data-dir=${join(folder, 'etcd')}`,
    `--listen-client-urls=${clientUrl ?? ''}`,
    `--advertise-client-urls=${clientUrl ?? ''}`,
    `--listen-peer-urls=${peerUrl ?? ''}`,
    `--initial-advertise-peer-urls=${peerUrl ?? ''}`,
    `--initial-cluster=default=${peerUrl ?? ''}`,
  ]);
  start(programs.server, [
    `--etcd-servers=${clientUrl ?? ''}`,
    '--bind-address=127.0.0.1',
    '--advertise-address=127.0.0.1',
    `--secure-port=${port}`,
    `--cert-dir=${join(folder, 'tls')}`,
    `--token-auth-file=${join(folder, 'tokens.csv')}`,
    `--service-account-key-file=${key}`,
    `--service-account-signing-key-file=${key}`,
    '--service-account-issuer=https://kubernetes.default.svc',
    '--service-cluster-ip-range=10.0.0.0/24',
    '--authorization-mode=RBAC',
    ...flags,
  ]);
  // It makes its own certificate when it starts.
  const authority = (): Promise<string> => readFile(join(folder, 'tls/apiserver.crt'), 'utf8');
  const send: ApiServer['send'] = async (method, path, body, as = token) =>
    ask({ port, ca: await authority(), token: as }, method, path, body);
  const isReady = async (): Promise<boolean> => (await send('GET', '/readyz').catch(() => undefined))?.status === 200;
  await waitUntil('the API server is ready', isReady);
  return { send, address: `https://127.0.0.1:${port}`, authority, token };
}

function start(program: string, args: readonly string[]): void {
  running.push(spawn(program, args, { stdio: 'ignore' }));
}

function ask(
  { port, ca, token }: { readonly port: number; readonly ca: string; readonly token: string },
  method: string,
  path: string,
  body?: string,
): Promise<ApiReply> {
  const headers = {
    'authorization': `Bearer ${token}`,
    'content-type': method === 'PATCH' ? 'application/merge-patch+json' : 'application/yaml',
    'accept': 'application/json',
  };
  return new Promise((resolve, reject) => {
    const asking = request({ host: '127.0.0.1', port, ca, method, path, headers }, (reply) => {
      const parts: Buffer[] = [];
      reply.on('data', (part: Buffer) => parts.push(part));
      reply.on('end', () => {
        const text = Buffer.concat(parts).toString();
        const warnings = [reply.headers['warning'] ?? []].flat();
        resolve({ status: reply.statusCode ?? 0, warnings, body: text.startsWith('{') ? JSON.parse(text) : text });
      });
    });
    asking.on('error', reject);
    asking.end(body);
  });
}
