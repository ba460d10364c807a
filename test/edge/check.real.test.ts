import { existsSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { buildRateLimitQuotaRequests } from '../../src/edge/quotas.ts';
import { callPeer, leaderIndex, sharedCluster } from '../support/cluster.ts';
import { hideServers, type LiveEdge, putEdgeBefore } from '../support/edge.ts';
import { at } from '../support/http.ts';
import { errorCode, quorate } from '../support/quorate.ts';
import { FLAVOUR, SERVER } from '../support/server.ts';

interface Checked {
  readonly status: number | null;
  readonly requests: number;
  /** What is wrong, by its code. */
  readonly faults: readonly string[];
  readonly all: readonly string[];
  readonly untested: readonly string[];
}

describe(`quorate edge check, before three peers of ${SERVER}`, () => {
  const live = sharedCluster();
  let edge: LiveEdge;

  const askLeader = async (method: string, path: string, body?: unknown) => {
    const leader = (await leaderIndex(live().cluster)) ?? 0;
    return callPeer(live().cluster, leader, method, path, { token: live().rootToken, body });
  };

  beforeAll(async () => {
    edge = await putEdgeBefore(live(), {
      networks: [{ network: '127.0.0.0/25', nodes: 50 }],
      refuse: { lists: { some: { file: 'some.txt' } } },
    });
  });

  async function check(...args: readonly string[]): Promise<Checked> {
    // The check must connect directly: this proxy's port is closed.
    const proxy = { VAULT_PROXY_ADDR: 'socks5://127.0.0.1:1' };
    const env = { [FLAVOUR === 'vault' ? 'VAULT_TOKEN' : 'BAO_TOKEN']: live().rootToken, ...proxy };
    const words = ['edge', 'check', '--format', 'json', ...args];
    const { status, stdout, stderr } = await quorate(words, { cwd: edge.folder, env });
    expect(stderr).not.toContain('error');
    const result = JSON.parse(stdout) as {
      findings: { level: string; code: string }[];
      untested: { code: string }[];
      requests: number;
    };
    const codes = (level?: string): string[] =>
      result.findings.filter((one) => level === undefined || one.level === level).map(({ code }) => code);
    return {
      status,
      requests: result.requests,
      faults: codes('fault'),
      all: codes(),
      untested: result.untested.map(({ code }) => code),
    };
  }

  it('finds servers that are open to everybody, and limits that nobody has written', async () => {
    const { status, faults } = await check();
    expect(status).toBe(5);
    expect(new Set(faults)).toEqual(new Set(['server', 'rate-limit']));
  });

  it('is content with an edge that holds, sends little, and leaves nothing behind', async () => {
    await hideServers(edge);
    for (const { path, data } of buildRateLimitQuotaRequests(edge.edge)) {
      expect((await askLeader('POST', path, data)).status).toBe(204);
    }
    const leader = live().cluster.peers[(await leaderIndex(live().cluster)) ?? 0];
    const { status, faults, requests, all } = await check('--audit-log', leader?.auditFile ?? '');
    expect([status, faults]).toEqual([0, []]);
    expect(all).toEqual(
      expect.arrayContaining([
        'client-address',
        'bound-token',
        'limit',
        'health-checks',
        'drill',
        'listed-address',
        'leader-frontend',
      ]),
    );
    expect(all).toContain('audit-log');
    expect(requests).toBeLessThanOrEqual(30);
    expect((await askLeader('GET', 'auth/token/roles?list=true')).status).toBe(404);
    const quotas = at((await askLeader('GET', 'sys/quotas/rate-limit?list=true')).body, 'data', 'keys');
    expect(quotas).toEqual(['quorate-all']);
  });

  it('raises no alert with the exceptions that the manual gives', async () => {
    const manual = await readFile(join(import.meta.dirname, '../../docs/edge.md'), 'utf8');
    const [exceptions = ''] = /^watch:\n[^`]+/m.exec(manual) ?? [];
    const own = exceptions
      .replaceAll('approle (edge-check)', 'root')
      .replace('10.0.7.5', '127.0.0.1')
      .replaceAll('2027-', '2999-');
    const config = await readFile(join(edge.folder, 'quorate.yaml'), 'utf8');
    await writeFile(join(edge.folder, 'watch.yaml'), `${config}\n${own}`);
    const since = new Date().toISOString();
    await check();
    const logs = live().cluster.peers.flatMap(({ auditFile }) => (existsSync(auditFile) ? [auditFile] : []));
    const findRules = async (file: string): Promise<Set<string>> => {
      const words = ['watch', '--once', '--since', since, '--config', file, '--format', 'json', ...logs];
      const { alerts } = JSON.parse((await quorate(words, { cwd: edge.folder })).stdout) as {
        alerts: { rule: string }[];
      };
      return new Set(alerts.map(({ rule }) => rule));
    };
    // This test runs the check with a root token.
    expect(await findRules('quorate.yaml')).toEqual(
      new Set(['root-token', 'configuration', 'quorum-operation', 'outside-network']),
    );
    expect(await findRules('watch.yaml')).toEqual(new Set(['root-token']));
  });

  it('finds health checks that are counted', async () => {
    await askLeader('POST', 'sys/quotas/config', { enable_rate_limit_audit_logging: false });
    expect(await check()).toMatchObject({ status: 5, faults: ['health-checks'] });
    const [config] = buildRateLimitQuotaRequests(edge.edge);
    await askLeader('POST', config?.path ?? '', config?.data);
  });

  it('says so where the login may not look', async () => {
    const made = await askLeader('POST', 'auth/token/create', { policies: ['default'], ttl: '5m' });
    const env = { BAO_TOKEN: String(at(made.body, 'auth', 'client_token')) };
    const { status, stdout } = await quorate(['edge', 'check'], { cwd: edge.folder, env });
    expect([status, stdout]).toEqual([5, expect.stringContaining('cannot verify bound CIDRs')]);
  });

  it('refuses an audit log that is not there before it sends anything', async () => {
    const ended = await quorate(['edge', 'check', '--audit-log', 'missing'], { cwd: edge.folder });
    expect([ended.status, errorCode(ended)]).toEqual([1, 'file-missing']);
  });

  it('claims nothing about the client address or the firewall on a proxy', async () => {
    const config = await readFile(join(edge.folder, 'quorate.yaml'), 'utf8');
    await writeFile(join(edge.folder, 'on-proxy.yaml'), config.replace('127.0.0.9', '127.0.0.1'));
    const { status, all, untested } = await check('--config', 'on-proxy.yaml');
    expect([status, all.includes('client-address'), all.includes('server')]).toEqual([0, false, false]);
    expect(untested).toEqual(expect.arrayContaining(['client-address', 'servers']));
  });

  it("fails where quorate.yaml has the servers' own addresses", async () => {
    const own = await readFile(live().cluster.configFile, 'utf8');
    const config = `${own.replace('ca.pem', live().cluster.caFile)}edge:\n  rehearsal: { proxies: [127.0.0.1] }\n`;
    await writeFile(join(edge.folder, 'direct.yaml'), config);
    const { status, faults, all } = await check('--config', 'direct.yaml');
    expect([status, faults.includes('doors'), all.includes('door')]).toEqual([5, true, false]);
  });
});
