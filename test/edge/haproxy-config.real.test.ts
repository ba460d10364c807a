import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { rootTokenPlanSchema } from '../../src/ceremony-protocol/scripts/root-token-plan-schema.ts';
import { parseYamlDocument } from '../../src/core/documents/yaml.ts';
import { buildRateLimitQuotaRequests } from '../../src/edge/quotas.ts';
import { connectPeer } from '../../src/vault/cluster/connect-peer.ts';
import { addressesIn } from '../support/audit.ts';
import { callPeer, leaderIndex, sharedCluster } from '../support/cluster.ts';
import { faultsOf } from '../support/completion.ts';
import { callFrom } from '../support/edge-client.ts';
import { type LiveEdge, putEdgeBefore } from '../support/edge.ts';
import { at } from '../support/http.ts';
import { quorate } from '../support/quorate.ts';
import { prepareRotation, rosterOf } from '../support/rotation.ts';
import { SERVER } from '../support/server.ts';
import { waitUntil } from '../support/wait.ts';

describe(`an edge at layer 4 before three peers of ${SERVER}`, () => {
  const live = sharedCluster({ voters: true });
  let edge: LiveEdge;
  const frontend = (index: number) => ({ address: edge.frontends[index] ?? '', caFile: live().cluster.caFile });
  const leader = () => ({ address: edge.leader, caFile: live().cluster.caFile });

  beforeAll(async () => {
    const networks = [
      { network: '127.0.0.0/24', nodes: 50 },
      { network: '127.0.7.0/24', nodes: 1 },
    ];
    edge = await putEdgeBefore(live(), { networks, limits: { connections: 5, logins: { 'per-node': 1 } } });
  });

  it("leads to each peer by a frontend of its own, with the peer's own certificate, and to the leader", async () => {
    const own = await Promise.all(
      edge.frontends.map((_, index) => callFrom('127.0.0.5', frontend(index), 'GET', 'sys/leader')),
    );
    const leads = own.map(({ body }) => at(body, 'is_self'));
    expect(leads.indexOf(true)).toBe(await leaderIndex(live().cluster));
    expect(leads.filter((one) => one === true)).toHaveLength(1);
    await waitUntil('the frontend of the leader is open', async () =>
      callFrom('127.0.0.5', leader(), 'GET', 'sys/leader').then(
        ({ body }) => at(body, 'is_self') === true,
        () => false,
      ),
    );
  });

  it("gives the servers the client's address, for the audit log and for tokens that are bound to networks", async () => {
    const token = live().rootToken;
    const path = 'auth/token/roles/near';
    const body = { token_bound_cidrs: ['127.0.0.6/32'] };
    // A standby of HashiCorp Vault that has no connection to the leader yet redirects, in place of handing on.
    await waitUntil('every peer hands on what it is asked', async () => {
      const tried = await Promise.all(
        [0, 1, 2].map((peer) => callPeer(live().cluster, peer, 'POST', 'auth/token/roles/any', { token, body })),
      );
      return tried.every(({ status }) => status === 204);
    });
    for (const [from, to] of [
      ['127.0.0.6', leader()],
      ['127.0.3.4', frontend(0)],
      ['127.0.3.5', frontend(1)],
      ['127.0.3.6', frontend(2)],
    ] as const) {
      expect((await callFrom(from, to, 'POST', path, { token, body })).status).toBe(204);
    }
    expect(await addressesIn(live().cluster, path)).toEqual(
      new Set(['127.0.0.6', '127.0.3.4', '127.0.3.5', '127.0.3.6']),
    );
    // Servers let root tokens in from everywhere.
    const made = await callFrom('127.0.0.6', leader(), 'POST', 'auth/token/create/near', {
      ...{ token, body: { policies: ['default'] } },
    });
    const bound = { token: String(at(made.body, 'auth', 'client_token')) };
    const look = async (from: string) =>
      (await callFrom(from, leader(), 'GET', 'auth/token/lookup-self', bound)).status;
    expect([await look('127.0.0.6'), await look('127.0.0.7'), await look('127.0.0.9')]).toEqual([200, 403, 403]);
  });

  it('refuses an address that connects more often than its nodes would, and no other', async () => {
    const ask = (from: string) =>
      callFrom(from, frontend(0), 'GET', 'sys/health').then(
        () => 'answered',
        () => 'refused',
      );
    const seen = async (from: string): Promise<readonly string[]> => {
      const answers: string[] = [];
      for (let count = 0; count < 40; count += 1) answers.push(await ask(from));
      return answers;
    };
    const [strict, wide, unknown] = await Promise.all([seen('127.0.7.1'), seen('127.0.0.8'), seen('127.0.8.1')]);
    // Five of its one node, and twenty.
    expect([strict.indexOf('refused'), unknown.indexOf('refused')]).toEqual([25, 25]);
    expect(wide).not.toContain('refused');
    expect(await ask('127.0.7.2')).toBe('answered');
    await waitUntil('it is let in again, though it never stops trying', async () => {
      return (await ask('127.0.7.1')) === 'answered';
    });
  });

  it('has quotas that count each address, at the rate of the largest network', async () => {
    const token = live().rootToken;
    const mounted = await callFrom('127.0.0.5', leader(), 'POST', 'sys/auth/approle', {
      token,
      body: { type: 'approle' },
    });
    expect(mounted.status).toBe(204);
    const logins = { name: 'logins', perNode: 1, paths: ['auth/approle'] } as const;
    // The addresses below are outside this network, and get its rate all the same: docs/edge.md says so.
    const networks = [{ network: '198.51.100.0/24', nodes: 3 }];
    for (const { path, data } of buildRateLimitQuotaRequests({ ...edge.edge, networks, classes: [logins] })) {
      const written = await callFrom('127.0.0.5', leader(), 'POST', path, { token, body: data });
      expect([path, written.status]).toEqual([path, 204]);
    }
    const logIn = async (from: string) =>
      (await callFrom(from, leader(), 'POST', 'auth/approle/login', { body: { role_id: 'a', secret_id: 'b' } })).status;
    const answers: number[] = [];
    for (let count = 0; count < 5; count += 1) answers.push(await logIn('127.0.0.11'));
    expect(answers).toEqual([400, 400, 400, 429, 429]);
    expect(await logIn('127.0.0.12')).toBe(400);
    const { body } = await callFrom('127.0.0.5', leader(), 'GET', 'sys/quotas/config', { token });
    expect(at(body, 'data', 'rate_limit_exempt_paths')).toContain('sys/health');
  });

  it('lets a drill of all custodians through', async () => {
    const roster = await rosterOf(live(), ['Alice', 'Bo', 'Cleo']);
    const peers = live().cluster.peers.map(({ name }, index) =>
      connectPeer({ name, address: edge.frontends[index] ?? '', ca: live().cluster.caFile }),
    );
    const ceremony = await prepareRotation({ live: live(), script: { ceremony: 'drill' }, roster, peers });
    const { folder, signers } = await ceremony.start();
    expect([await faultsOf(folder), signers.includes('Alice')]).toEqual([[], true]);
    for (const peer of peers) peer.close();
  });

  it('lets people unseal a peer through its frontend', async () => {
    const { cluster, shares, threshold } = live();
    await cluster.restart(1);
    for (const key of shares.slice(0, threshold)) {
      expect((await callFrom('127.0.0.5', frontend(1), 'PUT', 'sys/unseal', { body: { key } })).status).toBe(200);
    }
    await waitUntil('the peer is unsealed', async () => {
      const { body } = await callFrom('127.0.0.5', frontend(1), 'GET', 'sys/seal-status');
      return at(body, 'sealed') === false;
    });
    const status = await quorate(['status', '--format', 'json'], { cwd: edge.folder });
    expect([status.status, status.stderr]).toEqual([0, '']);
  });

  it('is printed and written by quorate deploy haproxy', async () => {
    const made = await quorate(['deploy', 'haproxy', '--output', 'made'], { cwd: edge.folder });
    expect([made.status, made.stderr]).toEqual([0, '']);
    const text = await readFile(join(edge.folder, 'made/haproxy.cfg'), 'utf8');
    expect(text).toContain('send-proxy-v2');
    expect(await readFile(join(edge.folder, 'made/listener-peer-1.hcl'), 'utf8')).toContain('allow_authorized');
    const quotas = await readFile(join(edge.folder, 'made/quotas.yaml'), 'utf8');
    expect(parseYamlDocument(quotas, rootTokenPlanSchema, { file: 'quotas.yaml' })).toHaveLength(
      buildRateLimitQuotaRequests(edge.edge).length,
    );
  });
});
