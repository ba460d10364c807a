// Servers: none
import { randomBytes, randomUUID } from 'node:crypto';
import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { temporaryFolder } from '../../support/cluster.ts';
import { waitUntil } from '../../support/wait.ts';
import { type ProgramResult, runProgram } from '../library/run-program.ts';
import { encodeMessage, PLATFORM_NODE, verifySignature } from './driver.ts';

const NODES = ['north', 'south'];
const TEXT = 'pay 1 coin';
const KEYS = new Map(NODES.map((node) => [node, [randomBytes(32), randomBytes(32)]]));
const running = new Map<string, Promise<ProgramResult>>();
let folder: string;

const locateDatabase = (node: string): string => join(folder, `${node}.db`);
const argv = (node: string, ...args: string[]): string[] => [
  ...[process.execPath, PLATFORM_NODE, ...args],
  ...['--socket', join(folder, `${node}.sock`)],
];
const ask = (node: string, ...args: string[]): Promise<ProgramResult> => runProgram(argv(node, ...args));

function askBoth(...args: string[]): Promise<ProgramResult[]> {
  const mailbox = join(folder, randomUUID());
  return Promise.all(NODES.map((node) => ask(node, ...args, '--mailbox', mailbox, '--timeout', '5')));
}

function expectAgreement(results: readonly ProgramResult[]): string {
  expect(results).toEqual(NODES.map(() => ({ status: 0, stdout: results[0]?.stdout, stderr: '' })));
  return results[0]!.stdout.trim();
}

const create = (keyId: string): Promise<ProgramResult[]> =>
  askBoth('create', keyId, '--nodes', NODES.join(','), '--threshold', '2');

async function canSign(keyId: string, publicKey: string): Promise<boolean> {
  const signature = expectAgreement(await askBoth('sign', keyId, encodeMessage('frost', TEXT)));
  return verifySignature('frost', publicKey, TEXT, signature);
}

function serve(node: string, versions: readonly number[], wrapper: readonly string[] = []): Promise<ProgramResult> {
  const keys = versions.map((version) => {
    return { version, imported: false, key: KEYS.get(node)![version - 1]!.toString('base64') };
  });
  const keyring = { name: 'customers', epoch: 2, challenge: '0f'.repeat(32), current: versions.at(-1), keys };
  const command = [...wrapper, ...argv(node, 'serve', '--database', locateDatabase(node))];
  return runProgram(command, { wallet: 'customers', node, shares: [], keyring });
}

async function start(node: string, versions: readonly number[], wrapper?: readonly string[]): Promise<void> {
  running.set(node, serve(node, versions, wrapper));
  await waitUntil(`${node} answers`, async () => (await ask(node, 'status')).status === 0);
}

async function stop(node: string): Promise<void> {
  await ask(node, 'stop');
  expect(await running.get(node)).toMatchObject({ status: 0, stdout: '' });
}

function query(node: string, sql: string): Record<string, unknown>[] {
  const database = new DatabaseSync(locateDatabase(node));
  try {
    return database.prepare(sql).all();
  } finally {
    database.close();
  }
}

beforeEach(async () => {
  folder = await temporaryFolder();
  await Promise.all(NODES.map((node) => start(node, [1])));
});
afterEach(() => Promise.all(NODES.map((node) => stop(node))));

it('reseals after a rotation, leaves no old record in the file, and signs without the old version', async () => {
  const alice = expectAgreement(await create('alice'));
  const old = Buffer.from(query('north', 'SELECT sealed FROM customers')[0]!['sealed'] as Uint8Array);
  await stop('north');
  await start('north', [1, 2]);
  const bob = expectAgreement(await create('bob'));
  const readUsage = async (): Promise<unknown> => JSON.parse((await ask('north', 'usage')).stdout);
  expect(await readUsage()).toHaveProperty('records', { 1: 1, 2: 1 });
  expect((await ask('north', 'samples')).stdout).toMatch(/^{"keyId":"alice","sealed":"AQAAAA[E-H].*\n{"keyId":"bob"/);

  expect((await ask('north', 'reseal')).stdout).toBe('resealed 1 records\n');
  expect(await readUsage()).toHaveProperty('records', { 2: 2 });
  expect(readFileSync(locateDatabase('north')).includes(old.subarray(5, 49))).toBe(false);
  await stop('north');
  await start('north', [2]);
  expect([await canSign('alice', alice), await canSign('bob', bob), alice === bob]).toEqual([true, true, false]);
});

it("never replaces a key, and does not use another customer's record", async () => {
  const alice = expectAgreement(await create('alice'));
  const refusal = { status: 1, stdout: '', stderr: 'error: this node already has a key with that ID\n' };
  expect(await create('alice')).toEqual([refusal, refusal]);
  query('north', "INSERT INTO customers SELECT 'bob', sealed FROM customers");
  expect((await ask('north', 'public-key', 'bob')).stderr).toContain('belongs to another key ID');
  expect(await canSign('alice', alice)).toBe(true);
});

it('keeps its files private, and restarts after a crash, but not next to a running node', async () => {
  for (const file of ['north.db', 'north.sock']) expect(statSync(join(folder, file)).mode & 0o077).toBe(0);
  const alice = expectAgreement(await create('alice'));
  expect((await serve('north', [1])).stderr).toContain('EADDRINUSE');
  await stop('north');
  const pidFile = join(folder, 'pid');
  await start('north', [1], ['sh', '-c', 'echo $$ > "$0"; exec "$@"', pidFile]);
  process.kill(Number(readFileSync(pidFile, 'utf8')), 'SIGKILL');
  await running.get('north');
  await start('north', [1]);
  expect(await canSign('alice', alice)).toBe(true);
});
