import { cp, mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { CUSTODIAN_TOKEN_ROLE } from '../../../src/ceremony-protocol/tickets/custodian-token-role.ts';
import { loadRoster } from '../../../src/ceremony-protocol/roster/roster.ts';
import type { Roster } from '../../../src/ceremony-protocol/roster/schema.ts';
import { renderYaml } from '../../../src/core/documents/yaml.ts';
import type { SimulatedCustodian } from '../../../src/local-cluster/simulated-custodians.ts';
import { callPeer, initialisedCluster, type LiveCluster, temporaryFolder } from '../../support/cluster.ts';
import { madeUpCustodians } from '../../support/custodians.ts';
import { lastRecord, rosterOf } from '../../support/desk.ts';
import { at } from '../../support/http.ts';
import { type Ended, errorCode, quorate } from '../../support/quorate.ts';
import { FLAVOUR } from '../../support/server.ts';
import { asks, typeQuorate } from '../../support/typing.ts';

/** A finding in the JSON output of `ceremony check`. */
interface Finding {
  readonly code: string;
  readonly ok: boolean;
  readonly finding: string;
  readonly notice?: true;
}

const QUESTION = asks('Do they have their own credentials');
const ROLE = 'auth/approle/role/ceremony';

describe('the preflight of a remote ceremony, on a cluster that was adopted without tickets', () => {
  let live: LiveCluster;
  let crew: readonly SimulatedCustodian[];
  let cwd: string;
  let rosterFile: string;
  let roster: Roster;
  let administrator: Record<string, string>;

  const run = (args: string, env: Record<string, string> = {}): Promise<Ended> =>
    quorate(args.split(' '), { cwd, env: { HOME: cwd, ...env } });

  async function succeed(args: string, env?: Record<string, string>): Promise<Ended> {
    const ended = await run(args, env);
    expect(ended.status, ended.stderr + ended.stdout).toBe(0);
    return ended;
  }

  const asRoot = (method: string, path: string, body?: unknown): ReturnType<typeof callPeer> =>
    callPeer(live.cluster, 0, method, path, { token: live.rootToken, body });

  async function check(code: string, script = 'drill.yaml'): Promise<readonly Finding[]> {
    const { stdout } = await run(`ceremony check ${script} --live --remote --format json`);
    return (JSON.parse(stdout) as { findings: Finding[] }).findings.filter((one) => one.code === code);
  }

  async function warning(): Promise<string> {
    const findings = await check('tickets');
    expect(findings.map(({ notice }) => notice)).toEqual([true, true, true]);
    return findings.map(({ finding }) => finding).join(' ');
  }

  const loginPolicies = async (): Promise<unknown> => at((await asRoot('GET', ROLE)).body, 'data', 'token_policies');

  beforeAll(async () => {
    live = await initialisedCluster({ peers: 1, audit: FLAVOUR === 'openbao' });
    [cwd, crew] = await Promise.all([temporaryFolder(), madeUpCustodians('Alice', 'Bo', 'Cleo')]);
    const { peers, caFile } = live.cluster;
    administrator = { VAULT_ADDR: peers[0]?.address ?? '', VAULT_CACERT: caFile, VAULT_TOKEN: live.rootToken };
    await succeed('adopt --yes --cluster prod --audit-file stdout', administrator);
    const plain = rosterOf(live.shares, { cluster: 'prod', threshold: live.threshold });
    const shares = plain.shares.map((one, index) => {
      const { name = '', sshFingerprint, fingerprint } = crew[index] ?? {};
      return { ...one, holder: name, ssh: sshFingerprint, pgp: fingerprint };
    });
    rosterFile = join(cwd, 'roster.yaml');
    await writeFile(rosterFile, renderYaml({ ...plain, shares }));
    roster = await loadRoster(rosterFile);
    for (const kind of ['drill', 'seal']) {
      await writeFile(join(cwd, `${kind}.yaml`), renderYaml({ ceremony: kind, title: 'In a test', cluster: 'prod' }));
    }
  });

  /** A remote drill needs the custodians' public keys, with or without tickets. */
  async function lendPublicKeys(): Promise<void> {
    await mkdir(join(cwd, 'keys'));
    for (const { name, pgpFile } of crew) await writeFile(join(cwd, 'keys', `${name}.asc`), await readFile(pgpFile));
    onTestFinished(() => rm(join(cwd, 'keys'), { recursive: true }));
  }

  it('refuses a drill whose test shares cannot be encrypted to the custodians', async () => {
    expect(await check('drill-keys')).toMatchObject([{ ok: false }]);
    await lendPublicKeys();
    expect(await check('drill-keys')).toMatchObject([{ ok: true }]);
  });

  it('names what is missing, and needs --live', async () => {
    expect(await warning()).toMatch(
      /no sys\/policies\/acl\/quorate-custodian.*Alice, Bo, Cleo.*new remote-custodians.*keys\//,
    );
    expect(await check('tickets', 'seal.yaml')).toEqual([]);
    expect(errorCode(await run('ceremony check drill.yaml --remote'))).toBe('usage');
  });

  it('fails when too few holders have SSH keys', async () => {
    const shares = roster.shares.map((one, index) => (index === 0 ? one : { ...one, ssh: undefined }));
    await writeFile(rosterFile, renderYaml({ ...roster, shares }));
    const ended = await run('drill --remote handover');
    const findings = await check('ssh-keys', 'seal.yaml');
    await writeFile(rosterFile, renderYaml(roster));
    expect([errorCode(ended), ended.stderr]).toEqual(['preflight-failed', expect.stringContaining('ssh-keys')]);
    expect(findings).toMatchObject([{ ok: false }]);
  });

  it('stops with nothing changed when the administrator says that custodians cannot authenticate', async () => {
    await lendPublicKeys();
    const terminal = typeQuorate(['drill', '--remote', 'handover'], { cwd });
    await terminal.waitFor(QUESTION);
    terminal.enter('n');
    expect((await terminal.exit).code).not.toBe(0);
    expect(terminal.screen()).toContain('Nothing was changed on any server');
    expect(await readdir(join(cwd, 'handover'))).toEqual([]);
    expect((await asRoot('GET', 'quorate/data/ceremony-lock')).status).toBe(404);
  });

  it('records a yes, and does not ask when the ceremony is resumed', async () => {
    await lendPublicKeys();
    const limit = ['--remote', 'handover', '--longest-wait', '0.03'];
    const terminal = typeQuorate(['drill', ...limit], { cwd });
    await terminal.waitFor(QUESTION);
    terminal.enter('y');
    await terminal.waitFor('.invitation');
    await terminal.exit;
    const { folder } = await lastRecord(cwd);
    expect(await readFile(join(folder, 'record.jsonl'), 'utf8')).toMatch(/"code":"tickets".*administrator confirmed/);
    const resumed = typeQuorate(['ceremony', 'resume', folder, ...limit], { cwd });
    await resumed.waitFor('.invitation');
    await resumed.exit;
    expect(resumed.screen()).not.toContain('Do they have their own credentials');
  });

  it('warns and continues without a terminal', async () => {
    await lendPublicKeys();
    const ended = await run('drill --remote handover --longest-wait 0.02');
    expect(errorCode(ended)).toBe('deadline-passed');
    expect(ended.stderr).toMatch(
      /Tickets \(Vault tokens for submitting shares\) cannot\s+be\s+issued\s+automatically\s+to\s+remote\s+custodians/,
    );
    const { folder } = await lastRecord(cwd);
    expect(await readFile(join(folder, 'record.jsonl'), 'utf8')).toContain('Not checked whether the custodians');
  });

  it('passes once its hints were followed: the root token plan, and the keys', async () => {
    await succeed('ceremony new remote-custodians');
    const script = join(cwd, 'remote-custodians.yaml');
    await writeFile(script, (await readFile(script, 'utf8')).replaceAll('prod-eu', 'prod'));
    for (const [index, share] of live.shares.entries())
      await writeFile(join(cwd, `${index}.share`), share, { mode: 0o600 });
    const plan = 'ceremony run remote-custodians.yaml --share-file 0.share --share-file 1.share';
    await succeed(plan);
    expect(await warning()).toContain('to remote custodians: 0 of the 2 required custodians');

    await mkdir(join(cwd, 'keys'));
    for (const { name, pgpFile } of crew.slice(0, 2)) await cp(pgpFile, join(cwd, 'keys', name));
    const finding = '2 of 3 custodians can get a ticket (Vault token); no OpenPGP key was found for Cleo';
    expect(await check('tickets')).toEqual([{ code: 'tickets', ok: true, finding }]);

    // The plan never drops a policy from the ceremony login.
    await asRoot('POST', ROLE, { token_policies: ['ceremony', 'other'] });
    expect(errorCode(await run(plan))).toBe('server-response');
    expect(await loginPolicies()).toEqual(['ceremony', 'other']);
  });

  it.each([
    [ROLE, { token_policies: ['ceremony', 'other'] }, 'lacks the policy ceremony-remote'],
    [`auth/token/roles/${CUSTODIAN_TOKEN_ROLE}`, { allowed_policies_glob: ['*'] }, 'in allowed_policies_glob'],
    [
      `sys/policies/acl/${CUSTODIAN_TOKEN_ROLE}`,
      { policy: 'path "sys/health" { capabilities = ["read"] }' },
      'in policy',
    ],
  ])('notices a change to %s, which adopt repairs', async (path, data, problem) => {
    await asRoot('POST', path, data);
    expect(await warning()).toContain(problem);
    await succeed('adopt --remote-custodians yes --yes', administrator);
    expect(await check('tickets')).toMatchObject([{ finding: expect.stringContaining('2 of 3') as string }]);
    expect(await loginPolicies()).toEqual(['ceremony', 'other', 'ceremony-remote']);
    await succeed('adopt --remote-custodians yes --check');
  });

  it('keeps the tickets when adopt creates the login again, and asks a new cluster about them', async () => {
    await rm(join(cwd, 'prod-login.secret-id'));
    await succeed('adopt --yes', administrator);
    expect(await loginPolicies()).toEqual(['ceremony', 'ceremony-remote']);

    await asRoot('DELETE', ROLE);
    await asRoot('DELETE', `auth/token/roles/${CUSTODIAN_TOKEN_ROLE}`);
    const terminal = typeQuorate(['adopt', '--cluster', 'prod'], { cwd: await temporaryFolder(), env: administrator });
    for (const question of ['Will custodians take part', 'Write quorate.yaml', 'Make ']) {
      await terminal.waitFor(asks(question));
      terminal.enter('y');
    }
    expect((await terminal.exit).code, terminal.screen()).toBe(0);
    expect(await loginPolicies()).toEqual(['ceremony', 'ceremony-remote']);
    expect((await asRoot('GET', `auth/token/roles/${CUSTODIAN_TOKEN_ROLE}`)).status).toBe(200);
  });
});
