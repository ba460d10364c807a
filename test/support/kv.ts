import { beforeAll } from 'vitest';
import { callPeer, initialisedCluster, leaderIndex, type LiveCluster, temporaryFolder } from './cluster.ts';
import { at, type HttpReply } from './http.ts';
import { waitUntil } from './wait.ts';

/** A server with a KV store of version 2 at `secret/`. */
interface KvServer {
  readonly live: LiveCluster;
  readonly folder: string;
  /** A request of the administrator's; throws where it is refused. */
  readonly admin: (method: string, path: string, body?: unknown) => Promise<HttpReply>;
  /** Variables with this token, or the root token. */
  readonly env: (token?: string) => Readonly<Record<string, string>>;
  /** A token that may do what these rules say, and nothing else but what every token may. */
  readonly tokenFor: (rules: string) => Promise<string>;
}

/** Makes a KV store of version 2, which answers only a moment later. */
export async function mountKv({ cluster, rootToken: token }: LiveCluster, mount: string, peer = 0): Promise<void> {
  const write = (path: string, body: unknown): Promise<HttpReply> =>
    callPeer(cluster, peer, 'POST', path, { token, body });
  const made = await write(`sys/mounts/${mount}`, { type: 'kv', options: { version: '2' } });
  if (made.status !== 204) throw new Error(`${mount} was not made: ${JSON.stringify(made.body)}`);
  await waitUntil(
    'the store answers',
    async () => (await write(`${mount}/config`, { max_versions: 10 })).status === 204,
  );
}

/** Waits for the store of the ceremony lock, which somebody has just made. */
export async function lockStoreAnswers({ cluster, rootToken: token }: LiveCluster): Promise<void> {
  await waitUntil('the store of the ceremony lock answers', async () => {
    const leader = (await leaderIndex(cluster)) ?? 0;
    return (await callPeer(cluster, leader, 'GET', 'quorate/config', { token })).status === 200;
  });
}

async function startKv(): Promise<KvServer> {
  const [live, folder] = await Promise.all([
    initialisedCluster({ peers: 1, shares: 1, threshold: 1 }),
    temporaryFolder(),
  ]);
  const { cluster, rootToken: token } = live;
  const admin: KvServer['admin'] = async (method, path, body) => {
    const reply = await callPeer(cluster, 0, method, path, { token, body });
    if (reply.status < 300) return reply;
    throw new Error(`${method} ${path} answered ${reply.status}: ${JSON.stringify(reply.body)}`);
  };
  await mountKv(live, 'secret');
  let policies = 0;
  return {
    ...{ live, folder, admin },
    env: (given = token) => ({
      BAO_ADDR: cluster.peers[0]?.address ?? '',
      BAO_CACERT: cluster.caFile,
      HOME: folder,
      BAO_TOKEN: given,
    }),
    async tokenFor(rules) {
      const name = `test-${(policies += 1)}`;
      await admin('POST', `sys/policies/acl/${name}`, { policy: rules });
      return String(at((await admin('POST', 'auth/token/create', { policies: [name] })).body, 'auth', 'client_token'));
    },
  };
}

/** One for all tests of a `describe`. */
export function sharedKv(): () => KvServer {
  let made: KvServer | undefined;
  beforeAll(async () => {
    made = await startKv();
  });
  return () => {
    if (made === undefined) throw new Error('the shared server exists only while tests run');
    return made;
  };
}
