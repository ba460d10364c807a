import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import * as v from 'valibot';
import {
  rootTokenPlanSchema,
  validateRootTokenPlan,
} from '../../src/ceremony-protocol/scripts/root-token-plan-schema.ts';
import { loadConfig } from '../../src/config/config.ts';
import { renderYaml } from '../../src/core/documents/yaml.ts';
import { resolveEdgeProxyTopology, type EdgeProxyTopology } from '../../src/edge/proxy-topology.ts';
import { renderHaproxyConfig } from '../../src/edge/haproxy-config.ts';
import { renderListenerStanza } from '../../src/edge/listener-stanzas.ts';
import { RATE_LIMIT_EXEMPT_PATHS, buildRateLimitQuotaRequests } from '../../src/edge/quotas.ts';
import { temporaryFolder } from '../support/cluster.ts';
import { codeOf } from '../support/errors.ts';

const PEERS = ['a', 'b'].map((name, index) => ({ name, address: `https://10.0.0.${index + 1}:8200` }));
const FRONTENDS = PEERS.map(({ name }, index) => ({ name, address: `https://edge.example:${8201 + index}` }));
const SERVERS = { a: { address: '10.0.0.1' }, b: { address: 'b.example', port: 9000 } };

async function edgeOf(
  given: Readonly<Record<string, unknown>> | undefined,
  peers: readonly object[] = PEERS,
): Promise<EdgeProxyTopology> {
  const file = join(await temporaryFolder(), 'quorate.yaml');
  const auth = { 'method': 'approle', 'role-id': 'x', 'secret-id-file': 'y' };
  const clusters = { prod: { peers, auth, namespace: 'team' } };
  await writeFile(file, renderYaml({ clusters, ...(given === undefined ? {} : { edge: { prod: given } }) }));
  const config = await loadConfig(file);
  const cluster = config.clusters['prod'];
  if (cluster === undefined) throw new Error('the cluster is gone');
  return resolveEdgeProxyTopology(config, 'prod', cluster);
}

describe('an edge', () => {
  it('has a quota plan that quorate root-token accepts, also if paths give the same name', async () => {
    const paths = ['db/creds/app', 'db/creds/app*', 'db-creds/app', 'db/creds/app'];
    const writes = buildRateLimitQuotaRequests(await edgeOf({ limits: { credentials: { paths } } }));
    const plan = v.parse(
      rootTokenPlanSchema,
      writes.map((write) => ({ action: 'write', ...write })),
    );
    expect(validateRootTokenPlan(plan)).toEqual([]);
    expect(writes.slice(-3).map(({ path, data }) => [path, data['path']])).toEqual([
      ['sys/quotas/rate-limit/quorate-credentials-db-creds-app', 'db/creds/app'],
      ['sys/quotas/rate-limit/quorate-credentials-db-creds-app-2', 'db/creds/app*'],
      ['sys/quotas/rate-limit/quorate-credentials-db-creds-app-3', 'db-creds/app'],
    ]);
  });

  it('has safe defaults where quorate.yaml says nothing of it', async () => {
    const edge = await edgeOf(undefined);
    expect(edge.leaderPort).toBe(8200);
    expect(edge.frontends).toMatchObject([
      { peer: 'a', bind: ':8201', host: '10.0.0.1', port: 8210, ownPort: 8200 },
      { peer: 'b', bind: ':8202', host: '10.0.0.2', port: 8210, ownPort: 8200 },
    ]);
    expect(renderListenerStanza(edge.frontends[0]!, edge)).toContain('proxy_protocol_authorized_addrs = "192.0.2.1"');
    expect(buildRateLimitQuotaRequests(edge).map(({ data }) => data['path'])).toEqual([
      undefined,
      '',
      'team/auth/approle',
    ]);
  });

  it('has the frontends that the addresses of the peers name, before the servers that it describes', async () => {
    const edge = await edgeOf({ servers: SERVERS, proxies: ['10.0.0.8', '10.0.0.9'] }, FRONTENDS);
    expect(edge.frontends.map(({ bind, host, port }) => [bind, host, port])).toEqual([
      [':8201', '10.0.0.1', 8210],
      [':8202', 'b.example', 9000],
    ]);
    expect(renderListenerStanza(edge.frontends[1]!, edge)).toContain('address         = "0.0.0.0:9000"');
    // Each proxy has an address of its own.
    expect(renderHaproxyConfig(edge)).not.toContain('source ');
  });

  it('has frontends by their addresses where all are on one port, and then none for the leader', async () => {
    const frontends = PEERS.map(({ name }) => ({ name, address: `https://${name}.example:8200` }));
    const edge = await edgeOf({ servers: SERVERS }, frontends);
    expect([edge.leaderPort, edge.frontends.map(({ bind }) => bind)]).toEqual([
      undefined,
      ['a.example:8200', 'b.example:8200'],
    ]);
    expect(renderHaproxyConfig(edge)).not.toContain('backend leader');
  });

  it('counts an address by the nodes behind it, in the narrowest of its networks', async () => {
    const networks = [{ network: '10.1.2.0/24', nodes: 50 }, { network: '10.0.0.0/8' }];
    const edge = await edgeOf({ networks, limits: { credentials: { 'per-node': 3, 'paths': ['database/creds/*'] } } });
    const rules = renderHaproxyConfig(edge)
      .split('\n')
      .filter((line) => line.includes('set-var'));
    expect(rules.map((line) => line.trim().replace('tcp-request connection set-var(sess.most) ', ''))).toEqual([
      'int(30)',
      'int(30) if { src 10.0.0.0/8 }',
      'int(520) if { src 10.1.2.0/24 }',
    ]);
    expect(buildRateLimitQuotaRequests(edge).at(-1)).toEqual({
      path: 'sys/quotas/rate-limit/quorate-credentials-database-creds',
      data: { path: 'database/creds/*', rate: 150, interval: '60s' },
    });
  });

  it('has a frontend at which TLS ends, where that is wanted, for what this cluster uses', async () => {
    const clients = { paths: ['kv/data/app/*'] };
    const edge = await edgeOf({ clients, limits: { logins: { paths: ['auth/approle'] } } });
    const config = renderHaproxyConfig(edge);
    expect(config).toContain('verify required');
    const allowed = config.split('\n').flatMap((line) => /^ {2}acl allowed (.*)$/.exec(line)?.[1] ?? []);
    expect(allowed).toEqual(expect.arrayContaining(['path_beg /v1/kv/data/app/', 'path_beg /v1/auth/approle/login']));
    expect(allowed.filter((rule) => /unseal|raw|rotate|policies/.test(rule))).toEqual([]);
    expect(renderListenerStanza(edge.frontends[0]!, edge)).toContain('x_forwarded_for_reject_not_present    = true');
    expect(renderHaproxyConfig(await edgeOf({}))).not.toContain('mode http');
  });

  it('always sends all paths that are not to be counted', async () => {
    const [first] = buildRateLimitQuotaRequests(await edgeOf({}));
    expect(first?.data['rate_limit_exempt_paths']).toEqual(RATE_LIMIT_EXEMPT_PATHS);
    expect(RATE_LIMIT_EXEMPT_PATHS).toEqual(expect.arrayContaining(['sys/health', 'sys/seal-status', 'sys/unseal']));
  });

  it.each([
    ['a peer without TLS', {}, [{ name: 'a', address: 'http://10.0.0.1:8200' }]],
    ['a server that is no peer', { servers: { ...SERVERS, c: { address: 'c' } } }, FRONTENDS],
    ['a peer without its server', { servers: { a: SERVERS.a } }, FRONTENDS],
    ["the leader's frontend on a peer's port", { 'servers': SERVERS, 'leader-port': 8201 }, FRONTENDS],
    [
      'two servers on one host whose listeners clash',
      { servers: { a: { address: 'c', port: 9000 }, b: { 'address': 'c', 'port': 9010, 'own-port': 9001 } } },
      FRONTENDS,
    ],
  ])('refuses %s', async (_, given, peers) => {
    expect(await codeOf(edgeOf(given, peers))).toBe('usage');
  });

  it.each([
    ['a network that is none', { networks: [{ network: '10.0.0' }] }],
    ['a path that would break out of its line', { 'tls-key': 'a"\nb' }],
    ['a proxy by its name', { proxies: ['edge.example'] }],
  ])('is no document with %s', async (_, given) => {
    expect(await codeOf(edgeOf(given))).toBe('document-invalid');
  });
});
