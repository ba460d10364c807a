import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { quotaWrites } from '../../src/edge/quotas.ts';
import { freePorts } from '../../src/rehearsal/ports.ts';
import { callPeer, leaderIndex, sharedCluster } from '../support/cluster.ts';
import { type LiveEdge, putEdgeBefore } from '../support/edge.ts';
import { startHaproxy } from '../support/haproxy.ts';
import { at } from '../support/http.ts';
import { errorCode, quorate } from '../support/quorate.ts';
import { FLAVOUR, SERVER } from '../support/server.ts';

interface Checked {
  readonly status: number | null;
  readonly requests: number;
  /** What is wrong, by its code. */
  readonly faults: readonly string[];
  readonly all: readonly string[];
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
    const result = JSON.parse(stdout) as { findings: { level: string; code: string }[]; requests: number };
    const codes = (level?: string): string[] =>
      result.findings.filter((one) => level === undefined || one.level === level).map(({ code }) => code);
    return { status, requests: result.requests, faults: codes('fault'), all: codes() };
  }

  /** As a firewall would: what is asked for the servers is closed. */
  async function closeServers(): Promise<void> {
    const file = join(edge.folder, 'quorate.yaml');
    const ports = [...(await freePorts(6))];
    const text = (await readFile(file, 'utf8')).replaceAll(/^( +(?:own-)?port: )\d+$/gm, (_, key: string) => {
      return `${key}${String(ports.pop())}`;
    });
    await writeFile(file, text);
  }

  it('finds servers that are open to everybody, and limits that nobody has written', async () => {
    const { status, faults } = await check();
    expect(status).toBe(5);
    expect(new Set(faults)).toEqual(new Set(['server', 'rate-limit']));
  });

  it('is content with an edge that holds, sends little, and leaves nothing behind', async () => {
    await closeServers();
    for (const { path, data } of quotaWrites(edge.edge)) {
      expect((await askLeader('POST', path, data)).status).toBe(204);
    }
    const leader = live().cluster.peers[(await leaderIndex(live().cluster)) ?? 0];
    const { status, faults, requests, all } = await check(
      ...(FLAVOUR === 'openbao' ? ['--audit-log', leader?.auditFile ?? ''] : []),
    );
    expect([status, faults]).toEqual([0, []]);
    expect(all).toEqual(
      expect.arrayContaining(['client-address', 'bound-token', 'limit', 'health-checks', 'drill', 'listed-address']),
    );
    expect(all.includes('audit-log')).toBe(FLAVOUR === 'openbao');
    expect(requests).toBeLessThanOrEqual(30);
    expect((await askLeader('GET', 'auth/token/roles?list=true')).status).toBe(404);
    const quotas = at((await askLeader('GET', 'sys/quotas/rate-limit?list=true')).body, 'data', 'keys');
    expect(quotas).toEqual(['quorate-all']);
  });

  it('finds health checks that are counted', async () => {
    await askLeader('POST', 'sys/quotas/config', { enable_rate_limit_audit_logging: false });
    expect(await check()).toMatchObject({ status: 5, faults: ['health-checks'] });
    const [config] = quotaWrites(edge.edge);
    await askLeader('POST', config?.path ?? '', config?.data);
  });

  it('says so where the login may not look', async () => {
    const made = await askLeader('POST', 'auth/token/create', { policies: ['default'], ttl: '5m' });
    const env = { BAO_TOKEN: String(at(made.body, 'auth', 'client_token')) };
    const { status, stdout } = await quorate(['edge', 'check'], { cwd: edge.folder, env });
    expect([status, stdout]).toEqual([5, expect.stringContaining('are not proved')]);
  });

  it('refuses an audit log that is not there before it sends anything', async () => {
    const ended = await quorate(['edge', 'check', '--audit-log', 'missing'], { cwd: edge.folder });
    expect([ended.status, errorCode(ended)]).toEqual([1, 'file-missing']);
  });

  it('finds a proxy that does not say who comes', async () => {
    await edge.haproxy.stop();
    await startHaproxy(edge.config.replaceAll(' send-proxy-v2', '').replace(' check-send-proxy', ''));
    expect(await check()).toMatchObject({ status: 5, faults: ['client-address'] });
  });
});
