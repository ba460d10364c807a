import { setTimeout as sleep } from 'node:timers/promises';
import type { Benchmark, Side } from '../case.ts';
import { median } from '../compare.ts';
import { endAll } from '../../support/at-end.ts';
import { addressesIn } from '../../support/audit.ts';
import { callPeer, initialisedCluster, leaderIndex } from '../../support/cluster.ts';
import { clientOf } from '../../support/edge-client.ts';
import { putEdgeBefore } from '../../support/edge.ts';
import { at } from '../../support/http.ts';
import { waitUntil } from '../../support/wait.ts';
import { buildRateLimitQuotaRequests } from '../../../src/edge/quotas.ts';

const [NODES, ADDRESSES] = [1_000, 20];
const TRIES = 30;
/** Each has as many of them behind it. */
const SITES = Array.from({ length: ADDRESSES }, (_, index) => `127.0.3.${index + 1}`);

/**
 * A thousand nodes that boot in the same moment, from behind twenty addresses, with all limits as they are printed. Each
 * has a connection of its own, logs in, and reads twice; like `quorate node boot` it tries again where the connection
 * fails, as servers drop those that they are too busy for. The reference is the same straight at the server that leads.
 */
export const benchmark: Benchmark = {
  name: 'edge-storm',
  measures: [
    { measure: 'refused', unit: 'times', goal: 0, of: 'ours' },
    { measure: 'not booted', unit: 'nodes', goal: 0, of: 'ours' },
    { measure: 'wrong addresses', unit: 'in the log', goal: 0, of: 'ours' },
    { measure: 'time of a boot', unit: 'ms' },
  ],
  runs: 3,
  async prepare() {
    const live = await initialisedCluster({ peers: 3 });
    const { leader, edge, haproxy } = await putEdgeBefore(live, {
      networks: [{ network: '127.0.3.0/24', nodes: NODES / ADDRESSES }],
      limits: { logins: { 'per-node': 20, 'paths': ['auth/approle'] } },
    });
    const { cluster, rootToken: token } = live;
    const first = (await leaderIndex(cluster)) ?? 0;
    const write = async (path: string, body: unknown): Promise<unknown> => {
      const reply = await callPeer(cluster, first, 'POST', path, { token, body });
      if (reply.status >= 300) throw new Error(`${path}: status ${reply.status}`);
      return reply.body;
    };
    await write('sys/auth/approle', { type: 'approle' });
    await write('auth/approle/role/node', { token_policies: ['default'], token_ttl: '10m' });
    const { body } = await callPeer(cluster, first, 'GET', 'auth/approle/role/node/role-id', { token });
    const login = {
      role_id: at(body, 'data', 'role_id'),
      secret_id: at(await write('auth/approle/role/node/secret-id', {}), 'data', 'secret_id'),
    };
    for (const { path, data } of buildRateLimitQuotaRequests(edge)) await write(path, data);

    let limited = 0;
    const boot = async (address: string, from: string): Promise<number> => {
      const ask = clientOf(cluster.caFile);
      const begun = performance.now();
      const answer = async (path: string, given: object): Promise<unknown> => {
        for (let tries = 1; ; tries += 1) {
          const reply = await ask({ address, from, path, kept: true, ...given }).catch(() => undefined);
          if (reply?.status === 200) return reply.body;
          if (reply?.status === 429) limited += 1;
          if (tries === TRIES) throw new Error(`${path}: status ${reply?.status ?? 'unknown'}`);
          await sleep(1000);
        }
      };
      const own = String(at(await answer('auth/approle/login', { body: login }), 'auth', 'client_token'));
      for (let reads = 0; reads < 2; reads += 1) await answer('auth/token/lookup-self', { token: own });
      return performance.now() - begun;
    };
    const storm =
      (address: string): Side =>
      async () => {
        const before = limited + (await haproxy.refused());
        const boots = Array.from({ length: NODES }, (_, node) => boot(address, SITES[node % ADDRESSES] ?? ''));
        const times = (await Promise.allSettled(boots)).flatMap((one) =>
          one.status === 'fulfilled' ? [one.value] : [],
        );
        const seen = await addressesIn(cluster, 'auth/approle/login');
        return {
          'refused': limited + (await haproxy.refused()) - before,
          'not booted': NODES - times.length,
          'wrong addresses': [...seen].filter((from) => !SITES.includes(from)).length,
          'time of a boot': times.length === 0 ? NaN : median(times),
        };
      };
    await waitUntil('the leader frontend is open', () =>
      boot(leader, SITES[0] ?? '').then(
        () => true,
        () => false,
      ),
    );
    return { ours: storm(leader), reference: storm(cluster.peers[first]?.address ?? ''), close: endAll };
  },
};
