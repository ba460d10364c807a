import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { mapConcurrent } from '../../../src/core/map-concurrent.ts';
import type { PeerSession } from '../../../src/vault/cluster/peer.ts';
import { serverVariable } from '../../support/server.ts';
import { sharedCluster, temporaryFolder } from '../../support/cluster.ts';
import { at } from '../../support/http.ts';
import { type Ended, errorCode, quorate } from '../../support/quorate.ts';
import { sessionAt } from '../../support/session.ts';

/** More than are asked for at once, told of at once, or compared in one request. */
const PEOPLE = 600;
const shared = sharedCluster({ peers: 1 });
let folder: string;

const run = async (...args: readonly string[]): Promise<Ended> =>
  quorate(args, { cwd: folder, launcher: true, env: await serverVariable() });

let root: PeerSession;
/** On connections that are kept, as there is so much to write. */
async function must(path: string, body: unknown): Promise<unknown> {
  const reply = await root.request('POST', path, body);
  if (reply.status >= 300) throw new Error(`${path}: ${reply.errors.join('; ')}`);
  return reply.body;
}

beforeAll(async () => {
  folder = await temporaryFolder();
  const { cluster } = shared();
  root = sessionAt(shared());
  const peers = `[{ name: peer, address: "${cluster.peers[0]?.address ?? ''}" }]`;
  const key = `ed25519:${'A'.repeat(43)}=`;
  const nodes = ['north', 'south'].map((name) => `{ cluster: one, mount: mpc-${name}, signing-key: "${key}" }`);
  await writeFile(
    join(folder, 'quorate.yaml'),
    `clusters:
  one: { ca: ${cluster.caFile}, auth: { method: token-file, file: token }, peers: ${peers} }
wallets:
  treasury: { threshold: 2, accept-shared-root: true, nodes: { north: ${nodes[0] ?? ''}, south: ${nodes[1] ?? ''} } }\n`,
  );
  const { stdout } = await run('separation', 'export', '--print-policy');
  await must('sys/policies/acl/separation-export', { policy: stdout });
  const token = await must('auth/token/create', { policies: ['separation-export'], no_default_policy: true });
  await writeFile(join(folder, 'token'), String(at(token, 'auth', 'client_token')), { mode: 0o600 });
  await must('sys/auth/userpass', { type: 'userpass' });
  for (const name of ['north', 'south']) {
    const policy = `path "mpc-${name}/data/treasury/envelopes" { capabilities = ["read"] }`;
    await must(`sys/policies/acl/read-${name}`, { policy });
  }
  const accessor = at(await root.request('GET', 'sys/auth'), 'body', 'data', 'userpass/', 'accessor');
  const people = await mapConcurrent(
    Array.from({ length: PEOPLE }, (_, index) => `person-${index}`),
    16,
    async (name) => {
      const id = String(at(await must('identity/entity', { name, policies: ['read-north'] }), 'data', 'id'));
      await must('identity/entity-alias', { name, canonical_id: id, mount_accessor: accessor });
      return id;
    },
  );
  await must('identity/group', { name: 'all', policies: [], member_entity_ids: people });
  await must('identity/group', { name: 'one', policies: ['read-south'], member_entity_ids: [people.at(-1)] });
});

describe('a cluster of many people', () => {
  it('is exported whole', async () => {
    const ended = await run('separation', 'export', '--unsigned', '--format', 'json');
    expect(ended.status, ended.stdout).toBe(0);
    expect(JSON.parse(ended.stdout)).toMatchObject({ counted: { entities: PEOPLE, groups: 2 }, unread: [] });
    const text = await readFile(join(folder, 'one.separation.json'), 'utf8');
    const { namespaces } = JSON.parse(text) as { namespaces: { entities: { name: string; aliases: unknown[] }[] }[] };
    const names = namespaces.flatMap(({ entities }) => entities.map(({ name }) => name));
    expect(new Set(names).size).toBe(PEOPLE);
    expect(namespaces.flatMap(({ entities }) => entities.flatMap(({ aliases }) => aliases))).toHaveLength(PEOPLE);
  });

  it('hides nobody who reaches too much', async () => {
    const ended = await run('separation', 'prove', 'one.separation.json', '--unsigned', '--format', 'json');
    const { breaches, secondEngine } = JSON.parse(ended.stdout) as {
      readonly breaches: readonly { readonly code: string; readonly who: string }[];
      readonly secondEngine: unknown;
    };
    expect(secondEngine).toMatchObject({ agreed: true });
    const read = breaches.filter(({ code }) => code === 'read-threshold').map(({ who }) => who);
    expect(read.filter((who) => who.includes('person-'))).toEqual([expect.stringContaining(`person-${PEOPLE - 1}`)]);
    expect(ended.status).toBe(5);
  });

  it('is judged without a server where there is none of its version, which is said', async () => {
    const file = join(folder, 'older.json');
    const text = await readFile(join(folder, 'one.separation.json'), 'utf8');
    await writeFile(file, text.replace(/"version": "[^"]+"/, '"version": "2.0.0"'));
    const ended = await run('separation', 'prove', file, '--unsigned', '--format', 'json');
    const { notes, secondEngine } = JSON.parse(ended.stdout) as {
      readonly notes: readonly unknown[];
      readonly secondEngine?: unknown;
    };
    expect(secondEngine).toBeUndefined();
    expect(notes).toContainEqual({ code: 'server-not-asked', what: expect.stringContaining('2.0.0') as string });
    const asked = await run('separation', 'prove', file, '--unsigned', '--check-with-server');
    expect([asked.status, errorCode(asked), asked.stderr]).toEqual([
      2,
      'server-unsupported',
      expect.stringContaining('2.0.0') as string,
    ]);
  });
});
