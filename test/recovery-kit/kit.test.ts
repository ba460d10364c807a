import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { appendFile, cp, mkdir, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { renderRoster } from '../../src/ceremony-protocol/roster/roster.ts';
import type { Roster } from '../../src/ceremony-protocol/roster/schema.ts';
import { loadConfig } from '../../src/config/config.ts';
import { renderYaml } from '../../src/core/documents/yaml.ts';
import { EXIT } from '../../src/core/errors.ts';
import { readPublicKey } from '../../src/core/openpgp/keys.ts';
import { generateClusterCertificates } from '../../src/local-cluster/certificates.ts';
import { checkRecoveryKit } from '../../src/recovery-kit/check.ts';
import { renderReplaceCeremonyLoginScript } from '../../src/recovery-kit/replace-login-script.ts';
import { readRunbookSection } from '../../src/recovery-kit/runbook/read-section.ts';
import { entryOf } from '../structure/commands.ts';
import { temporaryFolder } from '../support/cluster.ts';
import { rosterOf } from '../support/desk.ts';
import { armouredKey, armouredPublicKey, makeKeyPair } from '../support/pgp.ts';
import { type Ended, errorCode, quorateHere } from '../support/quorate.ts';

const SHARES = ['01', '02', '03'].map((x) => `${'5a17c3e9'.repeat(8)}${x}`);
const TOKEN = `hvs.${'CAESIJx7Qm2Lw9Tz'.repeat(2)}`;
const SECRET_ID = '0b0e6c1d-secret-id-canary';
const DIGEST = `sha256:${'ab'.repeat(32)}`;
const SNAPSHOTS = "snap `a` $(touch pwned) it's <b> ```sh";
const REQUIRES = {
  'audit-devices': [{ path: 'file/', type: 'file', target: '/var/log/audit.log' }],
  'plugins': [{ type: 'secret', name: 'ledger', command: 'ledger-plugin', sha256: 'cd'.repeat(32) }],
};

let template: string;
let roster: Roster;
let otherCa: string;

async function put(file: string, text: string): Promise<void> {
  await mkdir(dirname(file), { recursive: true });
  await writeFile(file, text);
}

function putManifest(root: string, time: string, changes: object = {}): Promise<void> {
  const manifest = {
    ...{ manifest: 1, cluster: 'prod', server: 'openbao', version: '2.7.2', seal: 'shamir', shares: 3, threshold: 2 },
    ...{ 'taken': `2026-01-01T${time}:00:00.000Z`, 'raft-index': 9, 'size': 1, 'digest': DIGEST, 'key-id': DIGEST },
    ...{ addresses: [], roster, requires: REQUIRES, ...changes },
  };
  return put(join(root, SNAPSHOTS, `prod-20260101T${time}0000Z.snap.manifest.yaml`), renderYaml(manifest));
}

/** An installation with paths outside its folder. Its servers' sockets do not exist. */
beforeAll(async () => {
  template = await temporaryFolder();
  const pairs = await Promise.all([makeKeyPair(), makeKeyPair(), makeKeyPair()]);
  const fingerprints: string[] = [];
  for (const [index, { publicKey, privateKey }] of pairs.entries()) {
    await put(join(template, `admin/keys/${index}.asc`), await armouredPublicKey(publicKey));
    await put(join(template, `admin/keys/${index}-secret.asc`), await armouredKey(privateKey));
    fingerprints.push((await readPublicKey(publicKey)).getFingerprint().toUpperCase());
  }
  const plain = rosterOf(SHARES, { cluster: 'prod', threshold: 2 });
  const holders = ["Alice O'Neil", 'Bo_the_second', 'Cleo Example'];
  const shares = plain.shares.map((one, index) => ({ ...one, holder: holders[index] ?? '', pgp: fingerprints[index] }));
  roster = { ...plain, shares };
  await put(join(template, 'common/roster.yaml'), renderRoster(roster));
  await put(join(template, 'admin/team.yaml'), renderRoster({ ...roster, cluster: 'prod/team/a' }));
  const { ca, peers } = await generateClusterCertificates(['client']);
  otherCa = (await generateClusterCertificates([])).ca;
  const key = peers[0]?.key.expose((bytes) => Buffer.from(bytes).toString()) ?? '';
  await put(join(template, 'common/ca.pem'), `${ca}${key}`);
  await put(join(template, 'admin/client.pem'), `${key}${peers[0]?.certificate}`);
  await put(join(template, 'admin/login'), SECRET_ID);
  await put(
    join(template, 'admin/signers'),
    `# ${TOKEN}\nalice ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI${'Qx7'.repeat(14)}A\n`,
  );
  await putManifest(template, '10');
  const signingKey = `ed25519:${'Qx7'.repeat(14)}A=`;
  const custodians = ['Ann', 'Ben'].map((name, index) => ({
    name,
    pgp: { file: `keys/${index}.asc`, fingerprint: fingerprints[index] },
  }));
  const backup = { threshold: 2, custodians, copies: [{ folder: '../backups', region: 'us' }] };
  const prod = {
    'peers': ['one', 'two', 'three'].map((name) => ({ name, address: `unix://${template}/${name}.sock` })),
    'region': 'eu',
    'ca': '../common/ca.pem',
    'client-certificate': 'client.pem',
    'client-key': 'client.pem',
    'roster': '../common/roster.yaml',
    'namespaces': [{ path: 'team/a', roster: 'team.yaml' }],
    'auth': { 'method': 'approle', 'role-id': 'the-role-id', 'secret-id-file': 'login' },
    'snapshots': [{ folder: `../${SNAPSHOTS}`, region: 'us' }],
  };
  const nodes = {
    north: { 'cluster': 'prod', 'signing-key': signingKey, backup },
    south: { 'cluster': 'lab', 'signing-key': signingKey },
  };
  const settings = {
    clusters: { prod, lab: { peers: [{ name: 'lab', address: `unix://${template}/lab.sock`, pin: DIGEST }] } },
    wallets: { treasury: { 'threshold': 2, nodes, 'public-key': 'ef'.repeat(33) } },
    readiness: { kit: '../kit', signers: ['signers'] },
  };
  await put(join(template, 'admin/quorate.yaml'), `# ${TOKEN}\n${renderYaml(settings)}`);
  expect((await run(template)).status).toBe(0);
});

const run = (root: string, ...args: string[]): Promise<Ended> =>
  quorateHere(['kit', '--format', 'json', ...args], { cwd: join(root, 'admin') });
const check = async (root: string, folder = 'admin'): Promise<readonly string[] | undefined> =>
  (await checkRecoveryKit(await loadConfig(join(root, folder, 'quorate.yaml')), join(root, 'kit')))?.problems;

/** Another checkout of the installation, with its kit. */
async function copyInstallation(): Promise<string> {
  const root = await temporaryFolder();
  await cp(template, root, { recursive: true });
  return root;
}

async function readFiles(folder: string): Promise<Record<string, string>> {
  const entries = (await readdir(folder, { recursive: true, withFileTypes: true })).filter((one) => one.isFile());
  const paths = entries.map(({ parentPath, name }) => join(parentPath, name));
  return Object.fromEntries(
    await Promise.all(
      paths.map(async (path) => [path.slice(folder.length + 1), await readFile(path, 'utf8')] as const),
    ),
  );
}

async function edit(file: string, from: string | RegExp, to: string): Promise<void> {
  const text = await readFile(file, 'utf8');
  expect(text).toMatch(from);
  await writeFile(file, text.replace(from, to));
}

describe('a kit', () => {
  it('holds the public files and no secret, and verifies with sha256sum', async () => {
    const files = await readFiles(join(template, 'kit'));
    expect(Object.keys(files)).toEqual(
      expect.arrayContaining([
        ...['rosters/prod.yaml', 'rosters/prod+team+a.yaml', 'ca/prod.pem', 'certificates/prod+client.pem'],
        ...['signers/signers', 'manifests/prod-20260101T100000Z.snap.manifest.yaml', 'scripts/replace-login-prod.yaml'],
        ...roster.shares.map(({ pgp }) => `keys/${pgp}.asc`),
      ]),
    );
    for (const secret of ['PRIVATE KEY', TOKEN, SECRET_ID]) expect(Object.values(files).join()).not.toContain(secret);
    const verified = execFileSync('sha256sum', ['-c', 'SHA256SUMS'], { cwd: join(template, 'kit'), encoding: 'utf8' });
    expect(verified.match(/: OK$/gm)).toHaveLength(Object.keys(files).length - 1);
  });

  it('has a quorate.yaml that needs no file outside the kit', async () => {
    const root = await copyInstallation();
    for (const name of ['admin', 'common']) await rm(join(root, name), { recursive: true });
    expect(await check(root, 'kit')).toEqual([]);
    const { clusters } = await loadConfig(join(root, 'kit/quorate.yaml'));
    expect(clusters['prod']?.auth).toMatchObject({ 'secret-id-file': join(root, 'kit/secrets/prod.secret-id') });
  });

  it('says what it could not find out', async () => {
    const root = await copyInstallation();
    await rm(join(root, 'admin/keys/0.asc'));
    const { unknown } = JSON.parse((await run(root, 'new')).stdout) as { unknown: string[] };
    expect(unknown.map((text) => text.split(/[:,]/)[0])).toEqual([
      "The OpenPGP public keys of Alice O'Neil (prod) are missing",
      "The OpenPGP public keys of Alice O'Neil (prod/team/a) are missing",
      'The custodians of lab are unknown',
      'The kit lacks the OpenPGP key of Ann for treasury/north',
      'No server of prod responded',
      'No server of lab responded',
      'The snapshots of lab are unknown',
      'The audit devices and plugins of lab are unknown',
    ]);
  });

  it.each([
    ['common/roster.yaml', /^/, `# ${SHARES[0]}\n`, SHARES[0]],
    ['admin/quorate.yaml', 'the-role-id', TOKEN, TOKEN],
  ])('is not written if %s holds a secret', async (file, from, to, secret) => {
    const root = await copyInstallation();
    await edit(join(root, file), from, to);
    const ended = await run(root, 'new');
    expect(errorCode(ended) ?? ended.stdout).toContain('file-invalid');
    expect(`${ended.stdout}${ended.stderr}`).not.toContain(secret);
    expect(existsSync(join(root, 'admin/new'))).toBe(false);
  });
});

describe('the runbook', () => {
  const readRunbook = (): Promise<string> => readFile(join(template, 'kit/RUNBOOK.md'), 'utf8');
  const listCommands = (runbook: string, id: string): string[] =>
    readRunbookSection(runbook, id).flatMap((step) => (step.kind === 'command' ? [step.command] : []));
  /** Returns the arguments that a shell passes to quorate. */
  const expand = (command: string): string[] =>
    execFileSync('sh', ['-c', `quorate() { printf '%s\\n' "$@"; }; ${command}`], { cwd: template, encoding: 'utf8' })
      .trimEnd()
      .split('\n');

  it('names the needs of new servers, and the holders of the secrets', async () => {
    const text = (await readRunbook()).replaceAll(/\s+/g, ' ');
    for (const part of [
      'OpenBao 2.7.2 or later',
      '`/var/log/audit.log`',
      '`ledger-plugin`',
      String.raw`2 of Alice O'Neil, Bo\_the\_second, Cleo Example`,
      "that node's backups: 2 of Ann, Ben",
      `Use the backups in \`${template}/backups\` (region \`us\`)`,
      'This node has no backup',
    ]) {
      expect(text).toContain(part);
    }
  });

  it('keeps names and paths as text', async () => {
    const runbook = await readRunbook();
    const [rotate = '', save = ''] = listCommands(runbook, 'prod/custodian');
    expect(expand(rotate)).toContain(`Alice O'Neil=keys/${roster.shares[0]?.pgp}.asc`);
    expect(expand(save)).toContain(join(template, SNAPSHOTS));
    expect(existsSync(join(template, 'pwned'))).toBe(false);
    expect(runbook).toContain(`\`\`\`\` ${join(template, SNAPSHOTS)} \`\`\`\``);
  });

  it('has only valid shell lines, and only commands and options that quorate has', async () => {
    const runbook = await readRunbook();
    const ids = [...runbook.matchAll(/^<!-- section: (.+) -->$/gm)].map(([, id = '']) => id);
    expect(ids).toEqual(
      expect.arrayContaining(['prod/server/two', 'prod/seal', 'lab/administrator', 'wallet/treasury/north', 'region']),
    );
    const lines = ids.flatMap((id) => listCommands(runbook, id));
    execFileSync('sh', ['-n'], { input: lines.join('\n') });
    for (const words of lines.filter((line) => line.startsWith('quorate ')).map(expand)) {
      const { command } = (await entryOf(words)?.entry.load?.()) ?? {};
      const options = words.filter((word) => word.startsWith('--')).map((word) => word.slice(2));
      expect(command && Object.keys(command.options), words.join(' ')).toEqual(expect.arrayContaining(options));
    }
  });
});

describe('the check', () => {
  const config = (root: string): string => join(root, 'admin/quorate.yaml');
  const putRoster = (root: string, changes: Partial<Roster>): Promise<void> =>
    put(join(root, 'common/roster.yaml'), renderRoster({ ...roster, ...changes }));

  it('ignores changes that no recovery needs', async () => {
    const root = await copyInstallation();
    const shares = roster.shares.map((one) => ({ ...one, 'proved-at': '2028-01-01T00:00:00.000Z' }));
    await putRoster(root, { shares });
    await putManifest(root, '11', { 'raft-index': 99, 'requires': { plugins: REQUIRES.plugins } });
    await edit(config(root), 'role-id:', 'mount: approle # the default\n      role-id:');
    await appendFile(config(root), '  max-age-days: { kit: 90 }\nwatch: { logs: [audit.log] }\n');
    await writeFile(join(root, 'kit/notes.txt'), 'mine');
    expect(await check(root)).toEqual([]);
    expect((await run(root, '--check')).status).toBe(0);
  });

  it.each<[string, (root: string) => Promise<unknown>]>([
    ['the roster of prod has changed', (root) => putRoster(root, { generation: 2 })],
    [
      'the roster of prod has changed',
      (root) => edit(join(root, 'common/roster.yaml'), 'threshold: 2', 'threshold: 3'),
    ],
    ['the roster of prod/team/a cannot be read', (root) => rm(join(root, 'admin/team.yaml'))],
    ['the CA of prod has changed', (root) => writeFile(join(root, 'common/ca.pem'), otherCa)],
    ['the configuration of prod has changed', (root) => edit(config(root), 'two.sock', 'four.sock')],
    ['the wallet treasury has changed', (root) => edit(config(root), 'ed25519:Q', 'ed25519:R')],
    ['the signers file signers has changed', (root) => edit(join(root, 'admin/signers'), 'alice', 'bo')],
    ['the server version of prod has changed', (root) => putManifest(root, '11', { version: '2.8.0' })],
    ['the seal of prod has changed', (root) => putManifest(root, '11', { seal: 'transit' })],
    ['the list of plugins of prod has changed', (root) => putManifest(root, '11', { requires: { plugins: [] } })],
    ['no snapshot manifest of prod can be read', (root) => rm(join(root, SNAPSHOTS), { recursive: true })],
    ['RUNBOOK.md is damaged', (root) => appendFile(join(root, 'kit/RUNBOOK.md'), 'x')],
    ['ca/prod.pem is missing', (root) => rm(join(root, 'kit/ca/prod.pem'))],
    ['kit.yaml is missing', (root) => rm(join(root, 'kit/kit.yaml'))],
    ['SHA256SUMS is damaged', (root) => edit(join(root, 'kit/SHA256SUMS'), /.* ca\/prod.pem\n/, '')],
    ['it has files in secrets/', (root) => put(join(root, 'kit/secrets/prod.secret-id'), SECRET_ID)],
  ])('reports that %s', async (problem, change) => {
    const root = await copyInstallation();
    await change(root);
    expect(await check(root)).toEqual([problem]);
  });

  it('reports a new holder, whose key the kit lacks', async () => {
    const root = await copyInstallation();
    await edit(join(root, 'common/roster.yaml'), 'Cleo', 'Dana');
    expect(await check(root)).toEqual([
      'the roster of prod has changed',
      'the OpenPGP key of Dana Example for prod is not in the kit',
    ]);
  });

  it('exits with status 5 for a missing or an old kit', async () => {
    const root = await copyInstallation();
    await appendFile(config(root), '  max-age-days: { kit: 0 }\n');
    const [missing, old] = [await run(root, '--check', 'keys'), await run(root, '--check')];
    expect([missing.status, old.status]).toEqual([5, 5]);
    expect(JSON.parse(missing.stdout)).toMatchObject({ ok: false, time: null, problems: ['the folder holds no kit'] });
    expect(JSON.parse(old.stdout)).toMatchObject({ problems: ['it is older than 0 days'] });
  });
});

describe('an update', () => {
  it("repairs damage, deletes the kit's obsolete files, and keeps all others", async () => {
    const root = await copyInstallation();
    await putManifest(root, '11');
    await writeFile(join(root, 'kit/RUNBOOK.md'), 'damaged');
    await rm(join(root, 'kit/kit.yaml'));
    await writeFile(join(root, 'kit/manifests/mine.txt'), 'mine');
    expect((await run(root)).status).toBe(0);
    expect(await check(root)).toEqual([]);
    expect(await readdir(join(root, 'kit/manifests'))).toEqual([
      'mine.txt',
      'prod-20260101T110000Z.snap.manifest.yaml',
    ]);
  });

  it("overwrites neither another file, nor the administrator's folder", async () => {
    const root = await copyInstallation();
    await put(join(root, 'other/RUNBOOK.md'), 'mine');
    expect((await run(root, '../other')).status).toBe(EXIT.usage);
    expect(await readFiles(join(root, 'other'))).toEqual({ 'RUNBOOK.md': 'mine' });
    expect((await quorateHere(['kit', '.'], { cwd: join(root, 'kit') })).status).toBe(EXIT.usage);
  });

  it('keeps the last copy of a roster, a key or a manifest', async () => {
    const root = await copyInstallation();
    const before = await readFiles(join(root, 'kit'));
    await rm(join(root, 'admin/keys/2.asc'));
    await rm(join(root, SNAPSHOTS), { recursive: true });
    expect((await run(root)).status).toBe(0);
    const after = await readFiles(join(root, 'kit'));
    expect(Object.keys(after).sort()).toEqual(Object.keys(before).sort());
    await rm(join(root, 'common/roster.yaml'));
    expect((await run(root)).status).toBe(EXIT.usage);
    expect(await readFiles(join(root, 'kit'))).toEqual(after);
  });

  it('completes one that was killed while it moved the files', async () => {
    const root = await copyInstallation();
    await putManifest(root, '11');
    await run(root, '../kit/.quorate-kit.pending');
    const moved = 'manifests/prod-20260101T110000Z.snap.manifest.yaml';
    await rename(join(root, 'kit/.quorate-kit.pending', moved), join(root, 'kit', moved));
    expect(await check(root)).toEqual(['its last update was interrupted']);
    expect((await run(root)).status).toBe(0);
    expect(await check(root)).toEqual([]);
    expect(await readdir(join(root, 'kit/manifests'))).toHaveLength(1);
  });
});

it('has a script for a new ceremony login only for AppRole with a SecretID file', async () => {
  const config = await loadConfig(join(template, 'admin/quorate.yaml'));
  expect(renderReplaceCeremonyLoginScript(config, 'prod')).toContain(`secret-id-file: ${template}/admin/login`);
  expect(renderReplaceCeremonyLoginScript(config, 'lab')).toBeUndefined();
});
