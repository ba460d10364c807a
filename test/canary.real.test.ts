import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync } from 'node:fs';
import { appendFile, chmod, cp, mkdir, mkdtemp, writeFile } from 'node:fs/promises';
import { PassThrough } from 'node:stream';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { afterEach, beforeAll, describe, expect, it, vi } from 'vitest';
import { COMMANDS } from '../src/main/command-table.ts';
import { runCommandLine } from '../src/cli/command-line.ts';
import { reportError } from '../src/cli/terminal/errors.ts';
import type { ThrowawayCluster } from '../src/local-cluster/cluster.ts';
import { renderYaml } from '../src/core/documents/yaml.ts';
import { type Row, ROWS } from './canary-rows.ts';
import { type Canaries, findLeak, leakyFiles, makeCanaries, needlesOf, watchArguments } from './support/canaries.ts';
import { freshCluster, initialise, temporaryFolder } from './support/cluster.ts';
import { layDesk, rosterOf } from './support/desk.ts';
import { quorateHere, startQuorate } from './support/quorate.ts';
import { SOFTHSM_MODULE, softHsm } from './support/softhsm.ts';
import type { CommandTableEntry } from '../src/cli/command.ts';

/**
 * Secrets are planted wherever quorate takes them, and each command is made to fail. No piece of a secret may come
 * out: not in what is printed, not in a file, not in an error, not in the arguments of a program that is run.
 */

const canaries = makeCanaries();
const needles = needlesOf(canaries);
let base: string;
let cluster: ThrowawayCluster;
let hsm: Readonly<Record<string, string>>;
/** What lies in the folder of each row. */
let planted: ReadonlySet<string>;

beforeAll(async () => {
  base = await temporaryFolder();
  cluster = await freshCluster({ peers: 1 });
  const { shares } = await initialise(cluster, { shares: 3, threshold: 2 });
  planted = await plant(join(base, 'planted'), shares);
  const tokens = await softHsm();
  // Its PIN is in the file `pin`.
  await tokens.addToken('seal', { pin: canaries.pin, soPin: canaries.password });
  hsm = tokens.env;
});

/** Writes all files of a row. @returns their names. */
async function plant(folder: string, shares: readonly string[]): Promise<ReadonlySet<string>> {
  await mkdir(folder);
  const { share, token, password, secretId, pin } = canaries;
  const base64 = Buffer.from(share, 'hex').toString('base64');
  const peers = cluster.peers.map(({ name, address }) => ({ name, address }));
  const roster = rosterOf(shares, { cluster: 'prod', threshold: 2 });
  const ca = cluster.caFile;
  await layDesk(folder, {
    prod: { peers, ca, roster },
    bare: { peers, ca },
    dead: { peers: [{ name: 'dead-1', address: 'https://127.0.0.1:1' }] },
  });
  const node = (at: string): object => ({ 'cluster': at, 'signing-key': `ed25519:${'A'.repeat(43)}=` });
  const wallets = { treasury: { threshold: 2, nodes: { north: node('dead'), south: node('prod') } } };
  await appendFile(join(folder, 'quorate.yaml'), renderYaml({ wallets }));
  const record = JSON.stringify({
    seq: 1,
    time: '2027-01-12T10:04:31.120Z',
    prev: 'none',
    event: 'note',
    text: token,
    share,
  });
  const files: Readonly<Record<string, string | Uint8Array>> = {
    share,
    'share64': base64,
    'loose': share,
    'listed': `${share.slice(0, 64)}80`,
    'pgp': Buffer.concat([Buffer.from([0xc1, 0x40]), Buffer.from(share), Buffer.from(share, 'hex')]),
    token,
    password,
    pin,
    'vault.hcl': `seal "pkcs11" {\n  lib = "${SOFTHSM_MODULE}"\n  token_label = "seal"\n  key_label = "none"\n  pin = "${pin}"\n}\n`,
    'seal.hcl': `seal "quorate-kms" {\n  pin = "${pin}"\n  x = ["${share}"]\n}\n`,
    'secret-id': secretId,
    'script.yaml': `ceremony: unseal\ntitle: ${password}: ${share}\ncluster: "${token}\n`,
    'init.yaml': renderYaml({
      ceremony: 'init',
      title: 'x',
      cluster: 'prod',
      secret: share,
      [token]: secretId,
      shares: password,
    }),
    'engines.yaml': renderYaml({
      'name': 'x',
      'certificates': [{ authority: { name: share, request: token }, roles: [{ name: token, ttl: password }] }],
      'ssh': [{ mount: token, roles: [{ name: 'x', principals: [`*${share}`], ttl: secretId }] }],
      'encryption-keys': [{ 'name': token, 'type': share, 'rotate-every': password }],
    }),
    'access.yaml': renderYaml({ name: 'x', ssh: [{ roles: [{ name: 'admin', principals: ['deploy'], ttl: '30m' }] }] }),
    'unseal.yaml': renderYaml({ ceremony: 'unseal', title: 'Unseal', cluster: 'prod' }),
    'record/record.jsonl': `${record}\n`,
    'audit.log': [`sys/policies/acl/${token}`, `auth/token/lookup/${token}`, `sys/raw/${share}`]
      .map((path) => `${JSON.stringify(rootCall(path))}\n`)
      .join(''),
  };
  await mkdir(join(folder, 'record'));
  for (const [name, data] of Object.entries(files)) {
    await writeFile(join(folder, name), data);
    await chmod(join(folder, name), name === 'loose' ? 0o644 : 0o600);
  }
  await cp(join(folder, 'unseal.yaml'), join(folder, 'record', 'script.yaml'));
  return new Set(Object.keys(files));
}

const rootCall = (path: string): object => ({
  time: '2027-01-12T10:04:31.120Z',
  type: 'response',
  auth: { display_name: 'root', policies: ['root'] },
  request: { id: '1', operation: 'update', path, remote_address: '127.0.0.1' },
});

/** A folder of its own for a row, which a command in this process takes for the current one, too. */
async function enterFolder(): Promise<string> {
  const folder = await mkdtemp(join(base, 'row-'));
  // The other `cp` takes ten times as long for so many small files.
  cpSync(join(base, 'planted'), folder, { recursive: true });
  vi.spyOn(process, 'cwd').mockReturnValue(folder);
  return folder;
}

afterEach(() => {
  vi.restoreAllMocks();
});

/** SHARE and TOKEN on a command line are what a person gives in the wrong place; quorate must not repeat them. */
function argumentsOf({ command, args }: Row): string[] {
  const { share, token } = canaries;
  return [...command.split(' '), ...args.map((arg) => arg.replace('SHARE', share).replace('TOKEN', token))];
}

const takesArgv = ({ args }: Row): boolean => args.some((arg) => /SHARE|TOKEN/.test(arg));
const titled = (rows: readonly Row[]): (readonly [string, Row])[] =>
  rows.map((one) => {
    const { command, args, input } = one;
    return [`${command} ${args.join(' ')}${input === undefined ? '' : ` < ${input}`}`, one];
  });

const environment = (folder: string): Record<string, string> => ({
  BAO_TOKEN: canaries.token,
  VAULT_TOKEN: canaries.token,
  UNRELATED_PASSWORD: canaries.password,
  BAO_SECRET_ID: canaries.secretId,
  DEBUG: '*',
  NODE_DEBUG: 'http,https,net,tls,child_process,fs',
  GNUPGHOME: join(folder, 'no-gnupg'),
  QUORATE_CUSTODIAN_HOME: join(folder, 'custodian'),
  ...hsm,
});

describe('no secret comes out of a command', () => {
  // Descriptor 0 is the test's own in this process.
  it.each(titled(ROWS.filter(({ input }) => input === undefined)))('%s', async (_title, one) => {
    const folder = await enterFolder();
    const sink = Object.assign(new PassThrough(), { isTTY: false }) as unknown as NodeJS.WriteStream & PassThrough;
    const printed: Buffer[] = [];
    sink.on('data', (chunk: Buffer) => printed.push(chunk));
    const programs: ChildProcess[] = [];
    const onProgram = (message: unknown): unknown => programs.push((message as { process: ChildProcess }).process);
    subscribe('child_process', onProgram);
    const { PATH = '', HOME = '' } = process.env;
    const streams = {
      env: { PATH, HOME, ...environment(folder) },
      cwd: folder,
      stdin: Object.assign(new PassThrough(), { isTTY: false }) as unknown as NodeJS.ReadStream,
      stdout: sink,
      stderr: sink,
      signal: new AbortController().signal,
    };
    const words = argumentsOf(one);
    let error: unknown;
    const status = await runCommandLine(COMMANDS, words, streams).catch((thrown: unknown) => {
      error = thrown;
      return reportError(thrown, words, streams);
    });
    unsubscribe('child_process', onProgram);
    const said = Buffer.concat(printed).toString();
    expect(status, said).not.toBe(0);
    expect(status, said).not.toBe(70);
    const seen = {
      printed: said,
      error: inspect(error, { depth: 12, showHidden: true, maxStringLength: null, maxArrayLength: null }),
      json: JSON.stringify({ error }),
      stack: error instanceof Error ? `${error.message}${error.stack ?? ''}` : '',
      programs: programs.flatMap(({ spawnargs }) => spawnargs).join(' '),
    };
    for (const [where, text] of Object.entries(seen)) expect(findLeak(text, needles), where).toBeUndefined();
    expect(leakyFiles(folder, needles, planted), 'files').toEqual([]);
  });
});

const groupOf = ({ command }: Row): string => command.replace(/ .*/, '');
/**
 * All that read a secret from a descriptor, and one of each group of commands: how a process starts, what it leaves of its
 * environment, and how its programs get theirs does not depend on the row.
 */
const SHOWN = [...new Set(ROWS.map(groupOf))].flatMap((group) => {
  const rows = ROWS.filter((one) => groupOf(one) === group);
  // Whose arguments can be watched, if there is such a one.
  const first = rows.find((one) => !takesArgv(one) && one.input === undefined) ?? rows[0];
  return rows.filter((one) => one === first || one.input !== undefined);
});

describe('no secret is seen of the program', () => {
  it.each(titled(SHOWN))('%s', async (_title, one) => {
    const folder = await enterFolder();
    const watch = takesArgv(one) ? undefined : watchArguments(needles);
    const ended = await startQuorate(argumentsOf(one), {
      cwd: folder,
      env: environment(folder),
      launcher: true,
      ...(one.input === undefined ? {} : { input: canaries[one.input] }),
    }).ended;
    const found = watch?.stop();
    expect(ended.status).not.toBe(0);
    expect(ended.status, ended.stderr).not.toBe(70);
    expect(findLeak(ended.stdout, needles), 'stdout').toBeUndefined();
    expect(findLeak(ended.stderr, needles), 'stderr').toBeUndefined();
    expect(leakyFiles(folder, needles, planted), 'files').toEqual([]);
    expect(found, 'arguments').toBeUndefined();
  });
});

describe('no secret that stands where a path belongs is repeated', () => {
  const pem = ({ keyBody }: Canaries): string => `-----BEGIN PRIVATE KEY-----\n${keyBody}\n-----END PRIVATE KEY-----`;
  const jwt = ({ keyBody }: Canaries): string =>
    `eyJhbGciOiJub25lIn0.eyJ${keyBody.replaceAll(/\W/g, '')}.${'x'.repeat(9)}`;
  const LOGIN = ['db', 'leases', '--cluster', 'prod', '--login'];
  const rows: readonly (readonly [
    string,
    (canaries: Canaries) => { env?: Readonly<Record<string, string>>; args?: readonly string[] },
  ])[] = [
    ['VAULT_CLIENT_KEY', (it) => ({ env: { VAULT_CLIENT_KEY: pem(it), VAULT_CLIENT_CERT: cluster.caFile } })],
    ['BAO_CACERT', (it) => ({ env: { BAO_CACERT: pem(it) } })],
    ['BAO_CAPATH', (it) => ({ env: { BAO_CAPATH: Buffer.from(pem(it)).toString('base64') } })],
    ['VAULT_PROXY_ADDR', ({ token }) => ({ env: { VAULT_PROXY_ADDR: token } })],
    ['BAO_PROXY_ADDR', ({ token }) => ({ env: { BAO_PROXY_ADDR: `socks4://alice:${token}@127.0.0.1:1` } })],
    ['BAO_TOKEN_PATH', ({ token }) => ({ env: { BAO_TOKEN_PATH: token }, args: ['db', 'leases'] })],
    ['VAULT_CONFIG_PATH', (it) => ({ env: { VAULT_CONFIG_PATH: jwt(it) }, args: ['db', 'leases'] })],
    ['QUORATE_PKCS11_MODULE', (it) => ({ env: { QUORATE_PKCS11_MODULE: pem(it) }, args: ['hsm', 'tokens'] })],
    ['file', (it) => ({ args: [...LOGIN, `jwt,role=ci,file=${jwt(it)}`] })],
    ['secret-id-file', ({ secretId }) => ({ args: [...LOGIN, `approle,role-id=x,secret-id-file=${secretId}`] })],
    ['password-file', ({ password }) => ({ args: [...LOGIN, `userpass,username=x,password-file=${password}`] })],
    ['key', (it) => ({ args: [...LOGIN, `cert,certificate=token,key=${pem(it)}`] })],
    ['--ca', (it) => ({ args: ['status', '--address', 'https://127.0.0.1:1', '--ca', pem(it)] })],
    ['--config', (it) => ({ args: ['status', '--config', pem(it)] })],
    ['--share-file', ({ password }) => ({ args: ['unseal', '--cluster', 'prod', '--share-file', password] })],
    ['--key', ({ password }) => ({ args: ['custodian', 'decrypt', 'pgp', '--key', password] })],
  ];

  it.each(rows)('%s', async (_name, give) => {
    const folder = await enterFolder();
    const { env = {}, args = ['status'] } = give(canaries);
    const isNamed = ['--cluster', '--address', 'hsm'].some((word) => args.includes(word));
    const at = isNamed ? [] : ['--address', 'https://127.0.0.1:1'];
    const ended = await quorateHere([...args, ...at], { cwd: folder, env });
    expect(ended.status, ended.stderr).toBe(1);
    expect(findLeak(`${ended.stdout}${ended.stderr}`, needles)).toBeUndefined();
  });
});

it('every command has a row', () => {
  const leaves = (table: Readonly<Record<string, CommandTableEntry>>, before: string): string[] =>
    Object.entries(table).flatMap(([name, { commands }]) =>
      commands === undefined ? [`${before}${name}`] : leaves(commands, `${before}${name} `),
    );
  expect([...new Set(ROWS.map(({ command }) => command))].sort()).toEqual(leaves(COMMANDS, '').sort());
});

it('would notice a secret in any form', async () => {
  const { share, token, password } = canaries;
  const bytes = Buffer.from(share, 'hex');
  for (const text of [
    share,
    share.slice(20, 40),
    bytes.toString('base64'),
    token.slice(4, 20),
    Buffer.from(password).toString('hex'),
  ]) {
    expect(findLeak(`x ${text} y`, needles)).toBeDefined();
  }
  expect(findLeak('error  share-unknown: that is not a share of prod', needles)).toBeUndefined();
  const watch = watchArguments(needles);
  const child = spawn('cat', ['-', token], { stdio: ['pipe', 'pipe', 'ignore'] });
  // The kernel shows the arguments a moment after the spawn: an echo proves that the program runs.
  child.stdin.write('\n');
  await once(child.stdout, 'data');
  expect(watch.stop()).toBeDefined();
  child.stdin.end();
});
