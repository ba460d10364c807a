// Servers: openbao, vault, vault-1.21
import { readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import type { CeremonyEnvironment } from '../../../src/ceremony/engine/engine.ts';
import type { ThrowawayCluster } from '../../../src/local-cluster/cluster.ts';
import { autoSeal } from '../../support/auto-seal.ts';
import {
  AUDIT_WRITES,
  CEREMONY_POLICY,
  type Crew,
  initScriptText,
  peersOf,
  prepareCeremony,
} from '../../support/ceremony.ts';
import { expectComplete, rootTokenOf, eventsOf } from '../../support/completion.ts';
import { callPeer, freshCluster, temporaryFolder } from '../../support/cluster.ts';
import { madeUpCustodians } from '../../support/custodians.ts';
import { at } from '../../support/http.ts';
import { describeOn } from '../../support/only-on.ts';
import { PATHS, SERVER } from '../../support/server.ts';
import { verifyAgainstAuditLogs } from '../../../src/record/audit/verify.ts';
import { openAuditLog } from '../../../src/vault/audit/read.ts';
import { findRecordedChecks, filterRecordLines } from '../../../src/record/events.ts';

let crew: Crew;

beforeAll(async () => {
  crew = await madeUpCustodians('Alice', 'Bo', 'Cleo', 'Erin');
});

async function initialise(
  cluster: ThrowawayCluster,
  changes: Record<string, unknown> = {},
  setting: Partial<CeremonyEnvironment> = {},
): Promise<string> {
  const folder = await temporaryFolder();
  const script = initScriptText(crew, changes);
  const ceremony = await prepareCeremony({ folder, peers: peersOf(cluster), crew, script, setting });
  const outcome = await ceremony.start();
  return outcome.folder;
}

describe('init', () => {
  it('takes three peers from nothing to an unsealed cluster without a root token', async () => {
    const cluster = await freshCluster();
    const folder = await initialise(cluster);
    const events = await expectComplete(cluster, crew, folder);
    expect(events.filter(({ event }) => event === 'share.proved')).toHaveLength(3);
    const accepted = events.filter((one) => one.event === 'share.accepted');
    expect(new Set(accepted.map(({ peer }) => peer)).size).toBe(3);
    for (const name of ['init-reply.json', 'issued/alice.pgp', 'issued/root-token.pgp', 'roster.yaml']) {
      expect((await stat(join(folder, name))).mode & 0o777, name).toBe(0o600);
    }
    expect(events.find((one) => one.event === 'check' && one.code === 'root-tokens')).toMatchObject({ ok: true });
    expect(findRecordedChecks(events, 'inventory')).toMatchObject([{ ok: true }]);
    expect(filterRecordLines(events, 'exception')).toEqual([]);
    const roster = await readFile(join(folder, 'roster.yaml'), 'utf8');
    expect(roster).toContain('seal: shamir');
  });

  it('revokes or reports all that the administrator added with the initial root token', async () => {
    const cluster = await freshCluster({ peers: 1 });
    const policy = 'path "*" { capabilities = ["create", "read", "update", "delete", "list", "sudo"] }';
    const additions = {
      'sys/policies/acl/operations': { policy },
      'sys/auth/back-door': { type: 'userpass' },
      'auth/back-door/users/erin': { password: 'a test', token_policies: ['operations'] },
      'auth/approle/role/spare': { token_policies: ['operations'] },
      'auth/token/roles/spare': { allowed_policies: ['operations'] },
      'sys/mounts/spare': { type: 'kv' },
      'identity/entity/name/erin': { policies: ['operations'] },
      'identity/group/name/friends': { policies: ['operations'] },
      'sys/policies/acl/default': { policy },
      'sys/policies/acl/ceremony': { policy: `${CEREMONY_POLICY}\n${policy}` },
      'auth/approle/role/ceremony/secret-id': {},
    };
    let kept = '';
    const act = async (): Promise<Record<string, string>> => {
      const token = await rootTokenOf(ceremony.folder ?? '', crew);
      for (const [path, body] of Object.entries(additions))
        expect((await callPeer(cluster, 0, 'POST', path, { token, body })).status, path).toBeLessThan(300);
      const created = await callPeer(cluster, 0, 'POST', 'auth/token/create-orphan', {
        token,
        body: { policies: ['operations'] },
      });
      kept = String(at(created.body, 'auth', 'client_token'));
      return {};
    };
    const script = initScriptText(crew, { people: [{ before: 'revoke', say: 'All look away.' }] });
    const ceremony = await prepareCeremony({
      folder: await temporaryFolder(),
      peers: peersOf(cluster),
      crew,
      script,
      people: { act },
    });
    const events = await eventsOf((await ceremony.start()).folder);
    expect((await callPeer(cluster, 0, 'GET', 'sys/mounts', { token: kept })).status).toBe(403);
    const reported = filterRecordLines(events, 'exception').map(({ happened }) => happened.split(' ')[0]);
    expect(reported.sort()).toEqual(
      ['a', ...Object.keys(additions).map((path) => path.replace('/secret-id', ''))].sort(),
    );
    expect(findRecordedChecks(events, 'inventory')).toMatchObject([{ ok: false }]);
  });

  it('leaves a login with a password, when the script wants that', async () => {
    const cluster = await freshCluster({ peers: 1 });
    const folder = await initialise(cluster, {
      'first-writes': [
        ...AUDIT_WRITES,
        { path: 'sys/auth/people', data: { type: 'userpass' } },
        { path: 'sys/policies/acl/ceremony', data: { policy: CEREMONY_POLICY } },
      ],
      'ceremony-login': { method: 'userpass', mount: 'people', username: 'erin', policies: ['ceremony'] },
    });
    const events = await expectComplete(cluster, crew, folder);
    expect(events.find(({ event }) => event === 'login')).toMatchObject({ method: 'userpass', mount: 'people' });
    const login = { body: { password: 'a rehearsal only' } };
    const reply = await callPeer(cluster, 0, 'POST', 'auth/people/login/erin', login);
    expect(at(reply.body, 'auth', 'policies')).toContain('ceremony');
    expect(await readFile(join(folder, 'record.jsonl'), 'utf8')).not.toContain('a rehearsal only');
  });

  it('issues recovery shares under a seal that opens by itself', async () => {
    const cluster = await freshCluster({ seal: await autoSeal('one'), peers: 1 });
    const folder = await initialise(cluster);
    const events = await expectComplete(cluster, crew, folder);
    expect(events.some(({ event }) => event === 'share.accepted')).toBe(false);
    expect(events.find(({ event }) => event === 'capability.proved')).toMatchObject({
      request: expect.stringContaining(PATHS.rotateRecovery) as string,
    });
    expect(await readFile(join(folder, 'roster.yaml'), 'utf8')).toContain('seal: recovery');
  });
});

describeOn('vault')('init of HashiCorp Vault', () => {
  it('enables the audit device first, and proves the way back by rekey', async () => {
    const cluster = await freshCluster({ peers: 1 });
    const folder = await initialise(cluster);
    const events = await expectComplete(cluster, crew, folder);
    expect(events.filter((one) => one.event === 'capability.proved').map(({ request }) => request)).toEqual([
      'PUT and DELETE sys/rekey/init',
      'PUT and DELETE sys/generate-root/attempt',
    ]);
    expect(events.find((one) => one.event === 'check' && one.code === 'audit')).toMatchObject({ ok: true });
    const files = cluster.peers.map(({ auditFile }) => auditFile);
    const { audit } = await verifyAgainstAuditLogs({
      lines: events,
      logs: files.map(openAuditLog),
      others: () => Promise.resolve([]),
    });
    // The trial rotation has no ceremony lock, and Vault 1 logs no rotation.
    const unfound = audit.calls.filter(({ state }) => state !== 'found').map(({ request, state }) => [request, state]);
    expect([unfound, audit.others]).toEqual([SERVER === 'vault' ? [] : [['PUT sys/rekey/init', 'not logged']], []]);
  });

  it('says beforehand that the script makes no audit device, and stops without one where that was accepted', async () => {
    const cluster = await freshCluster({ peers: 1 });
    const isInitialised = async (): Promise<unknown> =>
      at((await callPeer(cluster, 0, 'GET', 'sys/seal-status')).body, 'initialized');
    const changes = { 'first-writes': [{ path: 'sys/auth/approle', data: { type: 'approle' } }] };
    await expect(initialise(cluster, changes)).rejects.toMatchObject({ code: 'preflight-failed' });
    expect(await isInitialised()).toBe(false);
    const accepted = new Map([['audit', 'a test']]);
    await expect(initialise(cluster, changes, { accepted })).rejects.toMatchObject({ code: 'preflight-failed' });
    expect(await isInitialised()).toBe(true);
  });
});
