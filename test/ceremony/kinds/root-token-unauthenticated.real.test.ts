// Servers: openbao, vault, vault-1.21
import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { renderYaml } from '../../../src/core/documents/yaml.ts';
import { administrate, handIn, invitationTo, joinWith, layApart } from '../../support/remote-custodians.ts';
import {
  callPeer,
  initialisedCluster,
  type LiveCluster,
  temporaryFolder,
  waitForVoters,
} from '../../support/cluster.ts';
import { faultsOf, notesOf } from '../../support/completion.ts';
import { startCuttingProxy } from '../../support/cutting-proxy.ts';
import { answerUntilExit, givingShares } from '../../support/dialogue.ts';
import { lastRecord, layDesk, rosterOf } from '../../support/desk.ts';
import { at } from '../../support/http.ts';
import { type Ended, errorCode, quorateHere, startQuorate } from '../../support/quorate.ts';
import { rootAccessors } from '../../support/quorum.ts';
import { expectServing, readCommands, readSection } from '../../support/recovery-page.ts';
import { mountLockStore } from '../../support/rotation.ts';
import { leader } from '../../support/rotation-faults.ts';
import { shareFiles } from '../../support/sealed.ts';
import { SERVER } from '../../support/server.ts';
import { typeQuorate } from '../../support/typing.ts';
import { waitUntil } from '../../support/wait.ts';

const SECTION = readSection('No root token is left');
const [COMMAND = []] = readCommands(SECTION);
const LOCK = 'quorate/data/ceremony-lock';

let live: LiveCluster;
let folder: string;
let shares: readonly string[];
/** The peer that allows root generation without a token. */
let allowing: number;

const unwrap = (text: string): string => text.replaceAll(/\s+/g, ' ');
const run = (args: readonly string[], env: Record<string, string> = {}): Promise<Ended> =>
  quorateHere([...args, ...shares], { cwd: folder, env: { HOME: folder, ...env } });
const asRoot = async (method: string, path: string, body?: unknown): ReturnType<typeof callPeer> =>
  callPeer(live.cluster, await leader(live), method, path, { token: live.rootToken, body });
const hasPolicy = async (name: string): Promise<boolean> =>
  (await asRoot('GET', `sys/policies/acl/${name}`)).status === 200;
const writePolicy = (name: string): object => ({
  action: 'write',
  path: `sys/policies/acl/${name}`,
  data: { policy: 'path "app/*" { capabilities = ["read"] }' },
});

async function writeScript(...plan: readonly object[]): Promise<void> {
  const script = { ceremony: 'root-token', title: 'A test', cluster: 'prod', plan };
  await writeFile(join(folder, 'root-token.yaml'), renderYaml(script));
}

async function describeCluster(proxy?: { readonly address: string }): Promise<void> {
  const peers = live.cluster.peers.map(({ name, address }, index) => ({
    name,
    address: (index === allowing ? proxy?.address : undefined) ?? address,
  }));
  const roster = rosterOf(live.shares, { cluster: 'prod', threshold: 2 });
  await layDesk(folder, { prod: { peers, ca: live.cluster.caFile, roster } });
}

/** Only the test's own root token is alive, and the lock is free. */
async function expectNothingLeft(): Promise<void> {
  expect(await rootAccessors(live)).toHaveLength(1);
  expect(at((await asRoot('GET', LOCK)).body, 'data', 'data', 'ceremony') ?? '').toBe('');
}

beforeAll(async () => {
  // OpenBao's setting needs a restart, after which that peer is a standby.
  live = await initialisedCluster({ peers: SERVER === 'openbao' ? 3 : 1, voters: true });
  folder = await temporaryFolder();
  shares = await shareFiles(folder, live.shares.slice(0, 2));
  allowing = ((await leader(live)) + 1) % live.cluster.peers.length;
  await describeCluster();
});

it('creates a login without any token, with the setting that the error names', async () => {
  const { cluster } = live;
  await writeScript(
    { action: 'write', path: 'sys/auth/approle', data: { type: 'approle' } },
    {
      action: 'write',
      path: 'auth/approle/role/erin',
      data: { bind_secret_id: false, token_bound_cidrs: ['127.0.0.1'] },
    },
    { action: 'write', path: 'auth/approle/role/erin/role-id', data: { role_id: 'erin' } },
  );
  if (SERVER !== 'vault-1.21') {
    const refused = await run(COMMAND);
    expect(errorCode(refused)).toBe('preflight-failed');
    const [, setting = 'no setting'] = /Set (\w+ = \S+)/.exec(unwrap(refused.stderr)) ?? [];
    expect(SECTION).toContain(setting);
    const file = join(cluster.peers[allowing]?.folder ?? '', 'server.hcl');
    const config = await readFile(file, 'utf8');
    if (SERVER === 'openbao') {
      await writeFile(file, config.replace('listener "tcp" {', `listener "tcp" {\n  ${setting}`));
      await cluster.restart(allowing);
      expect((await run(['unseal'])).status).toBe(0);
      await waitForVoters(live);
    } else {
      await writeFile(file, `${setting}\n${config}`);
      await cluster.kill(allowing, 'SIGHUP');
    }
    await waitUntil(
      'the setting is in force',
      async () => (await callPeer(cluster, allowing, 'GET', 'sys/generate-root/attempt')).status === 200,
    );
  }

  const ended = await run(COMMAND);
  expect(ended.status, ended.stderr).toBe(0);
  await expectNothingLeft();
  const record = await lastRecord(folder);
  expect(await faultsOf(record.folder)).toEqual([]);
  expect(record.lines.filter(({ event }) => event === 'token.revoked')).toHaveLength(1);
  expect(record.lines.findLast((one) => one.event === 'check' && one.code === 'root-tokens')).toMatchObject({
    ok: true,
    facts: { before: 1, left: 1 },
  });
  expect(record.lines.filter((one) => one.event === 'audit.hashes' && one.missing !== undefined)).toEqual([]);
  const logs = cluster.peers.flatMap(({ auditFile }) => ['--audit', auditFile]);
  const verified = await quorateHere(['ceremony', 'verify', record.folder, ...logs], { cwd: folder });
  expect(verified.stdout).toMatch(/ok +audit log +all \d+ requests are in the logs/);
  const notes = (await notesOf(record.folder)).join('\n');
  expect(notes).toContain('Not checked without authentication');
  expect(notes).toContain('without the ceremony lock');
  expect(notes).not.toContain('abandoned root token generation');
  expect(notes.includes('Once an auth method works, remove')).toBe(SERVER !== 'vault-1.21');

  const login = await callPeer(cluster, await leader(live), 'POST', 'auth/approle/login', {
    body: { role_id: 'erin' },
  });
  await expectServing(live, String(at(login.body, 'auth', 'client_token')));
});

it.each(['revoked', 'unprivileged'])('takes the lock with the root token where the login is %s', async (kind) => {
  if (kind === 'revoked') await mountLockStore(live);
  const created = await asRoot('POST', 'auth/token/create', { policies: ['default'] });
  const token = String(at(created.body, 'auth', 'client_token'));
  if (kind === 'revoked') await asRoot('POST', 'auth/token/revoke', { token });
  await writeFile(join(folder, 'plan.yaml'), JSON.stringify([writePolicy(kind)]));
  const ended = await run(['root-token', '--plan', 'plan.yaml'], { VAULT_TOKEN: token });
  expect([ended.status, await hasPolicy(kind)], ended.stderr).toEqual([0, true]);
  const { lines } = await lastRecord(folder);
  expect(lines.flatMap((one) => (one.event === 'lock' ? [one.state] : []))).toEqual(['taken', 'released']);
  await expectNothingLeft();
});

it('changes nothing, and revokes the token, where the server is not as the plan expects', async () => {
  await writeScript(writePolicy('unfit'), { action: 'read', path: 'sys/auth/approle', expect: { type: 'ldap' } });
  const ended = await run(COMMAND);
  expect([errorCode(ended), await hasPolicy('unfit')]).toEqual(['preflight-failed', false]);
  expect(unwrap(ended.stderr)).not.toContain('may still be valid');
  await expectNothingLeft();
});

it("respects another ceremony's lock until it is taken over at a terminal", async () => {
  await asRoot('POST', LOCK, { data: { ceremony: '2027-01-12-drill-0000', kind: 'drill', who: 'Dana', nonce: '' } });
  await writeScript(writePolicy('locked'));
  expect([errorCode(await run(COMMAND)), await hasPolicy('locked')]).toEqual(['ceremony-locked', false]);
  expect(await rootAccessors(live)).toHaveLength(1);
  const resume = ['ceremony', 'resume', (await lastRecord(folder)).folder];
  await answerUntilExit(typeQuorate(resume, { cwd: folder, env: { HOME: folder } }), [
    ...givingShares(live.shares),
    [/Type take over/, () => 'take over'],
  ]);
  expect(await hasPolicy('locked')).toBe(true);
  await expectNothingLeft();
});

it('revokes a root token that was lost in a crash with the next one', async () => {
  const proxy = await startCuttingProxy(live.cluster, allowing);
  await describeCluster(proxy);
  await writeScript(writePolicy('crashed'));
  const generated = proxy.cut({ path: 'sys/generate-root/update', skip: 1, fault: { kind: 'freeze' } });
  const crashing = startQuorate([...COMMAND, ...shares], { cwd: folder, env: { HOME: folder } });
  await generated;
  await waitUntil('the token exists', async () => (await rootAccessors(live)).length === 2);
  crashing.child.kill('SIGKILL');
  await crashing.ended;

  const { folder: record } = await lastRecord(folder);
  const nobody = await quorateHere(['ceremony', 'resume', record], { cwd: folder, env: { HOME: folder } });
  expect(unwrap(nobody.stderr)).toContain('A root token from this ceremony may still be valid');
  const resumed = await run(['ceremony', 'resume', record]);
  expect([resumed.status, await hasPolicy('crashed')], resumed.stderr).toEqual([0, true]);
  await expectNothingLeft();
  await proxy.close();
});

it('takes the shares of remote custodians where they need no tickets', async () => {
  const apart = await layApart(live);
  await rm(join(apart.desk, 'token'));
  await writeFile(join(apart.desk, 'plan.yaml'), JSON.stringify([writePolicy('remote')]));
  const terminal = administrate(apart, 'root-token', '--plan', 'plan.yaml');
  if (SERVER === 'openbao') {
    expect(await answerUntilExit(terminal, [], 2)).toContain('Omit --remote');
    return;
  }
  const invited = await invitationTo(apart, 'use');
  for (const custodian of apart.people.slice(0, 2)) await handIn(apart, await joinWith(custodian, invited));
  await answerUntilExit(terminal, []);
  expect(await hasPolicy('remote')).toBe(true);
  await expectNothingLeft();
});
