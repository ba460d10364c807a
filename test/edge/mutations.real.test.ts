import { readFile } from 'node:fs/promises';
import { isDeepStrictEqual } from 'node:util';
import { beforeAll, describe, expect, it } from 'vitest';
import type { UntestedProxyFeature } from '../../src/edge/haproxy-checks/report.ts';
import type { FindingJson } from '../../src/core/diagnostic-finding.ts';
import { type EdgeProxyTopology, formatHostPort, type PeerHaproxyFrontend } from '../../src/edge/proxy-topology.ts';
import { renderListenerStanza } from '../../src/edge/listener-stanzas.ts';
import { RATE_LIMIT_EXEMPT_PATHS, buildRateLimitQuotaRequests } from '../../src/edge/quotas.ts';
import { reserveFreePorts } from '../../src/local-cluster/ports.ts';
import { sample } from '../sample.ts';
import { callPeer, leaderIndex, sharedCluster } from '../support/cluster.ts';
import { hideServers, type LiveEdge, prepareClientsFrontend, putEdgeBefore } from '../support/edge.ts';
import { startHaproxy, type TestHaproxy } from '../support/haproxy.ts';
import { type Ended, errorCode, quorateHere } from '../support/quorate.ts';
import { FLAVOUR, SERVER } from '../support/server.ts';
import { waitUntil } from '../support/wait.ts';
import {
  appliesTo,
  HAPROXY_RULES,
  type Line,
  LISTENER_RULES,
  type Outcome,
  parseLines,
  QUOTA_MUTATIONS,
  replaceLine,
  type Rule,
  type Scene,
} from './mutations.ts';
import { at } from '../support/http.ts';

interface Case {
  readonly line: Line;
  readonly broken: string;
  readonly outcome: Outcome;
}

/** A broken copy of a listener, which runs beside the correct one: a mutation then needs no restart of a server. */
interface BrokenListener extends Case {
  readonly peer: string;
  readonly correctPort: number;
  readonly port: number;
}

const RULES = HAPROXY_RULES.filter(
  (rule) => 'mutate' in rule && (FLAVOUR === 'openbao' || rule.isServerIndependent !== true),
);

/** The interval is also the timeout of a health check, and a busy machine can take over a second for one. */
const startWithLongChecks = (config: string): Promise<TestHaproxy> =>
  startHaproxy(config.replaceAll(' inter 1s ', ' inter 30s '));

describe(`quorate edge check against a broken edge, before three peers of ${SERVER}`, () => {
  const live = sharedCluster();
  const brokenListeners: BrokenListener[] = [];
  let edge: LiveEdge;
  let env: Readonly<Record<string, string>>;
  let scene: Scene;

  const listCases = (rule: Rule, config: string): readonly Case[] =>
    parseLines(config)
      .filter((line) => appliesTo(rule, line))
      .flatMap((line) =>
        'mutate' in rule ? rule.mutate(line, scene).map(([broken, outcome]) => ({ line, broken, outcome })) : [],
      );

  async function renderListeners(frontend: PeerHaproxyFrontend, described: EdgeProxyTopology): Promise<string> {
    const correct = renderListenerStanza(frontend, described);
    const stanzas = [correct];
    for (const one of LISTENER_RULES.flatMap((rule) => listCases(rule, correct))) {
      const isClients = one.line.section === 'listener clients';
      const correctPort = isClients ? frontend.clientsPort : frontend.port;
      const [port = 0] = await reserveFreePorts(1);
      const stanza = replaceLine(correct, one.line, one.broken).split(/^(?=listener )/m)[isClients ? 1 : 0] ?? '';
      stanzas.push(stanza.replace(`:${correctPort}"`, `:${port}"`).replace(`:${correctPort + 1}"`, `:${port + 1}"`));
      brokenListeners.push({ ...one, peer: frontend.peer, correctPort, port });
    }
    return stanzas.join('\n');
  }

  const findActive = (): Promise<number> => waitUntil('a node is active', () => leaderIndex(live().cluster));

  async function administer(method: string, path: string, body?: unknown): Promise<void> {
    const reply = await callPeer(live().cluster, await findActive(), method, path, { token: live().rootToken, body });
    expect([path, reply.status]).toEqual([path, 204]);
  }

  async function run(config: string, args: readonly string[], variables: typeof env): Promise<Ended> {
    const haproxy = await startWithLongChecks(config);
    return quorateHere(['edge', 'check', ...args], { cwd: edge.folder, env: variables }).finally(() => haproxy.stop());
  }

  /** Returns the faults and untested aspects that the check reports with this `haproxy.cfg`. */
  async function check(
    config: string,
    args: readonly string[] = [],
    variables = env,
  ): Promise<{ status: number | null; outcomes: readonly Outcome[] }> {
    const ended = await run(config, [...args, '--format', 'json'], variables);
    const error = errorCode(ended);
    if (error !== undefined) return { status: ended.status, outcomes: [{ error }] };
    const { findings, untested } = JSON.parse(ended.stdout) as {
      findings: FindingJson[];
      untested: UntestedProxyFeature[];
    };
    const faults = findings.filter(({ level }) => level === 'fault').map(({ code }) => ({ fault: code }));
    return { status: ended.status, outcomes: [...faults, ...untested.map(({ code }) => ({ untested: code }))] };
  }

  async function expectOutcome(config: string, outcome: Outcome, label: string): Promise<void> {
    expectResult(await check(config), outcome, label);
  }

  function expectResult(
    { status, outcomes }: Awaited<ReturnType<typeof check>>,
    outcome: Outcome,
    label: string,
  ): void {
    expect.soft(outcomes, label).toContainEqual(outcome);
    expect.soft(status === 0, `${label}: ${JSON.stringify(outcomes)}`).toBe('untested' in outcome);
  }

  /** Identifies the active node's term: it changes with every election, also if the same node wins. */
  async function readLeadership(): Promise<{ active: string; since: unknown }> {
    const index = await findActive();
    const { body } = await callPeer(live().cluster, index, 'GET', 'sys/leader');
    return { active: live().cluster.peers[index]?.name ?? '', since: at(body, 'active_time') };
  }

  /**
   * Runs the cases that `list` builds for the current scene. Their outcomes depend on which peer is active, and a busy
   * machine can cause an election: then the results are discarded, and the cases are built and run again.
   */
  async function expectOutcomes(list: () => readonly (Case & { config: string })[]): Promise<void> {
    for (let attempt = 1; ; attempt += 1) {
      const before = await readLeadership();
      scene = { ...scene, active: before.active };
      const results = [];
      for (const one of list()) results.push({ ...one, result: await check(one.config) });
      if (attempt < 3 && !isDeepStrictEqual(await readLeadership(), before)) continue;
      expect(results).not.toEqual([]);
      for (const { line, broken, outcome, result } of results) {
        expect(broken).not.toBe(line.text);
        expectResult(result, outcome, `${line.section}: ${line.text} -> ${broken}`);
      }
      return;
    }
  }

  beforeAll(async () => {
    const clients = await prepareClientsFrontend(live());
    env = { ...clients.env, BAO_TOKEN: live().rootToken };
    scene = {
      flavour: FLAVOUR,
      active: '',
      otherCa: live().cluster.caFile,
      otherCertificate: String(clients.settings['proxy-certificate']),
      otherListener({ text }) {
        // A standby if possible: two standbys differ in nothing but their names.
        const other = edge.edge.frontends.find(({ peer }) => peer !== scene.active && !text.includes(`${peer} `));
        return formatHostPort(other?.host ?? '', other?.port ?? 0);
      },
    };
    const settings = {
      networks: [{ network: '127.0.0.0/25', nodes: 50 }],
      refuse: { lists: { some: { file: 'some.txt' } } },
      clients: { ...clients.settings, paths: ['kv/data/app/*'] },
      limits: { logins: { paths: ['auth/approle'] }, credentials: { paths: ['database/creds/*'] } },
    };
    edge = await putEdgeBefore(live(), settings, { renderListeners });
    await edge.haproxy.stop();
    await hideServers(edge);
    await administer('POST', 'sys/auth/approle', { type: 'approle' });
    await administer('POST', 'sys/mounts/database', { type: 'database' });
    for (const { path, data } of buildRateLimitQuotaRequests(edge.edge)) await administer('POST', path, data);
  });

  it('passes the generated configuration, and lists only the aspects that it cannot test', async () => {
    const codes = ['audit-log', 'failover', 'connection-limit', 'request-limit', 'certificate-login', 'backend-tls'];
    expect(await check(edge.config)).toEqual({
      status: 0,
      outcomes: [...codes, 'listener-access', 'blocklist-content', 'proxy-settings'].map((untested) => ({ untested })),
    });
  });

  it('stays well below the 30 connections that an unknown address may open', async () => {
    const haproxy = await startWithLongChecks(edge.config);
    const { status, stdout } = await quorateHere(['edge', 'check'], { cwd: edge.folder, env });
    const accepted = await haproxy.accepted().finally(() => haproxy.stop());
    expect(status, stdout).toBe(0);
    expect(accepted).toBeLessThanOrEqual(20);
  });

  it('sends its probes of the allowlist without causing audit entries', async () => {
    await check(edge.config);
    const log = await readFile(live().cluster.peers[await findActive()]?.auditFile ?? '', 'utf8');
    expect(log).toContain('auth/token/create/quorate-edge-check-');
    expect(log).not.toMatch(/auth\/approle\/login|database\/creds\/quorate|sys\/wrapping/);
  });

  it('lists the clients frontend as untested without a certificate, in lines of 80 columns', async () => {
    const { status, stdout } = await run(edge.config, [], { BAO_TOKEN: live().rootToken });
    const [, untested = ''] = stdout.replaceAll(/\s+/g, ' ').split('Not tested:');
    expect([status, stdout.split('\n').filter((line) => line.length > 80)]).toEqual([0, []]);
    expect(untested).toContain("requests through HAProxy's mTLS frontend");
    expect(untested).toMatch(/No problem found in the edge proxy of prod: \d+ passed, 0 failed, 10 untested\. $/);
  });

  it("fails for a refused client certificate, unless it is only the login's", async () => {
    const [peer] = live().cluster.peers;
    const [certificate, key] = [peer?.certificateFile ?? '', peer?.keyFile ?? ''];
    await administer('POST', 'sys/auth/cert', { type: 'cert' });
    await administer('POST', 'sys/policies/acl/admin', {
      policy: 'path "*" { capabilities = ["create", "read", "update", "delete", "list", "sudo"] }',
    });
    const role = { certificate: await readFile(certificate, 'utf8'), token_policies: ['admin'] };
    await administer('POST', 'auth/cert/certs/admin', role);
    const login = ['--login', `cert,role=admin,certificate=${certificate},key=${key}`];
    const foreign = await check(edge.config, [], { ...env, BAO_CLIENT_CERT: certificate, BAO_CLIENT_KEY: key });
    expect([foreign.status, foreign.outcomes[0]]).toEqual([5, { fault: 'clients-frontend' }]);
    const own = await check(edge.config, login, {});
    expect([own.status, own.outcomes[0]]).toEqual([0, { untested: 'clients-frontend' }]);
    const both = await check(edge.config, login, env);
    expect([both.status, both.outcomes[0]]).toEqual([0, { untested: 'audit-log' }]);
  });

  it.for(sample(`haproxy.cfg on ${SERVER}`, RULES))('reports haproxy.cfg, $section: $pattern', async (rule) => {
    await expectOutcomes(() =>
      listCases(rule, edge.config).map((one) => ({ ...one, config: replaceLine(edge.config, one.line, one.broken) })),
    );
  });

  it('reports each broken line of the listeners', async () => {
    await expectOutcomes(() => {
      const standby = edge.edge.frontends.find(({ peer }) => peer !== scene.active)?.peer;
      // With a TLS error at the active node the login may already fail, depending on the order of the peers.
      const cases = brokenListeners
        .filter(
          ({ peer, outcome }) => peer === ('fault' in outcome && outcome.fault === 'door' ? standby : scene.active),
        )
        .map((one) => ({ ...one, config: edge.config.replaceAll(`:${one.correctPort} `, `:${one.port} `) }));
      return sample(`listeners on ${SERVER}`, cases);
    });
  });

  it('reports an exemption or another quota that lifts a limit', async () => {
    await administer('POST', 'sys/quotas/config', {
      rate_limit_exempt_paths: [...RATE_LIMIT_EXEMPT_PATHS, 'auth/approle/login'],
    });
    await expectOutcome(edge.config, { fault: 'rate-limit' }, 'logins are exempt');
    await administer('POST', 'sys/quotas/config', { rate_limit_exempt_paths: RATE_LIMIT_EXEMPT_PATHS });
    await administer('POST', 'sys/quotas/rate-limit/batch', { path: 'cubbyhole/', rate: 999_999 });
    const { stdout } = await run(edge.config, ['--format', 'json'], env);
    await administer('DELETE', 'sys/quotas/rate-limit/batch');
    const { findings } = JSON.parse(stdout) as { findings: FindingJson[] };
    expect(findings.filter(({ level }) => level !== 'ok')).toMatchObject([{ level: 'warning', code: 'other-quotas' }]);
  });

  it('reports each missing quota, and each weakened field', async () => {
    const quotas = buildRateLimitQuotaRequests(edge.edge);
    for (const { path, data } of sample(`quotas on ${SERVER}`, quotas)) {
      for (const [field, [value, outcome]] of Object.entries(QUOTA_MUTATIONS)) {
        if (!(field in data)) continue;
        await administer('POST', path, { ...data, [field]: value });
        await expectOutcome(edge.config, outcome, `${path}: ${field}`);
      }
      if ('rate' in data) {
        await administer('DELETE', path);
        await expectOutcome(edge.config, { fault: 'rate-limit' }, `${path} is deleted`);
      }
      await administer('POST', path, data);
    }
  });
});
