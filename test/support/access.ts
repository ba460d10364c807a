import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { omitUndefined } from '../../src/core/omit-undefined.ts';
import { renderYaml } from '../../src/core/documents/yaml.ts';
import { callPeer, type InitOptions, type LiveCluster, sharedCluster, temporaryFolder } from './cluster.ts';
import { clientOf, type Identity } from './edge-client.ts';
import { at, type HttpReply } from './http.ts';
import { type Ended, quorateHere } from './quorate.ts';

/** A network that nothing else of this machine comes from, and a thief's. */
export const HOME = '127.0.0.2';
export const ELSEWHERE = '127.0.0.3';

/** A setup file with one role, `ci`, whose keys are for `HOME`. */
export const BUILD = {
  name: 'build',
  network: [`${HOME}/32`],
  roles: [
    {
      'name': 'ci',
      'method': 'approle',
      'allow': { 'kv/data/build/*': ['read'] },
      'ttl': '10m',
      'secret-id-ttl': '30d',
    },
  ],
} as const;

interface AccessBench {
  readonly live: LiveCluster;
  readonly folder: string;
  /** `quorate access ...` as root, in this process. */
  readonly access: (...args: readonly string[]) => Promise<Ended>;
  /** The same with other variables, such as another token. */
  readonly accessAs: (env: Readonly<Record<string, string>>, ...args: readonly string[]) => Promise<Ended>;
  readonly write: (name: string, setup: object) => Promise<void>;
  readonly asRoot: (method: string, path: string, body?: unknown) => Promise<HttpReply>;
  /** A request that comes from another address of this machine. */
  readonly from: (
    address: string,
    path: string,
    body?: unknown,
    token?: string,
    identity?: Identity,
  ) => Promise<HttpReply>;
}

/** A server for the tests of a file or `describe`, with a folder for its setup files. */
export function sharedBench(options: InitOptions = {}): () => Promise<AccessBench> {
  // Of several, one that does not lead may not know yet what a test has just written.
  const live = sharedCluster({ peers: 1, ...options });
  let bench: Promise<AccessBench> | undefined;
  return () => (bench ??= temporaryFolder().then((folder) => benchOf(live(), folder)));
}

function benchOf(live: LiveCluster, folder: string): AccessBench {
  const { cluster, rootToken } = live;
  const [peer] = cluster.peers;
  if (peer === undefined) throw new Error('a cluster without peers');
  const server = { BAO_ADDR: peer.address, BAO_CACERT: cluster.caFile, BAO_TOKEN: rootToken };
  const accessAs: AccessBench['accessAs'] = (env, ...args) =>
    quorateHere(['access', ...args], { cwd: folder, env: { ...server, ...env } });
  const anybody = clientOf(cluster.caFile);
  return {
    live,
    folder,
    accessAs,
    access: (...args) => accessAs({}, ...args),
    write: (name, setup) => writeFile(join(folder, name), renderYaml(setup)),
    asRoot: (method, path, body) =>
      callPeer(cluster, 0, method, path, { token: rootToken, ...omitUndefined({ body }) }),
    from: (from, path, body, token, identity) => {
      const client = identity === undefined ? anybody : clientOf(cluster.caFile, identity);
      return client({
        address: peer.address,
        from,
        path,
        kept: identity === undefined,
        ...omitUndefined({ body, token }),
      });
    },
  };
}

/** A login with a key, from an address. */
export async function logInFrom(
  bench: AccessBench,
  address: string,
  secretId: string,
  role = 'ci',
): Promise<HttpReply> {
  const { body } = await bench.asRoot('GET', `auth/approle/role/${role}/role-id`);
  return bench.from(address, 'auth/approle/login', { role_id: at(body, 'data', 'role_id'), secret_id: secretId });
}
