import { randomUUID } from 'node:crypto';
import { mkdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { parseDocument } from 'yaml';
import { renderYaml } from '../../../src/core/documents/yaml.ts';
import { initialisedCluster, type LiveCluster, temporaryFolder } from '../../support/cluster.ts';
import { at } from '../../support/http.ts';
import { type Ended, quorate, quorateHere } from '../../support/quorate.ts';
import { succeed } from '../../support/wallet-fixture.ts';
import { runProgram } from '../library/run-program.ts';
import { encodeMessage, keygenArgv, reshareArgv, signArgv, verifySignature } from './driver.ts';

/* One FROST wallet changes its nodes several times, with the real commands. Each test continues from the previous one. */

const TWO = ['north', 'south'];
const THREE = [...TWO, 'west'];
const TEXT = 'pay 1 coin';
const MAX_ROUNDS = 12;

const clusters = new Map<string, LiveCluster>();
let folder: string;
let publicKey: string;

const run = (...args: readonly string[]): Promise<Ended> => quorateHere(args, { cwd: folder });
const operator = (verb: string, ...more: readonly string[]): Promise<Ended> =>
  run('shares', verb, 'treasury', ...more, '--format', 'json');
const on = (node: string, verb: string, ...more: readonly string[]): Promise<Ended> =>
  operator(verb, '--node', node, '--home', node, ...more);
const read = ({ stdout }: Ended, ...path: (string | number)[]): unknown => at(JSON.parse(stdout || '{}'), ...path);
const createMailbox = (): string => join(folder, randomUUID());

function boot(node: string, program: readonly string[]): Promise<Ended> {
  const args = ['node', 'boot', 'treasury', '--node', node, '--home', node, '--wait', '0', '--exec', '--', ...program];
  return quorate(args, { cwd: folder, launcher: true });
}

/** Expects the nodes to boot with this epoch, and to sign under the wallet's first public key. */
async function expectSigning(signers: readonly string[], epoch: number): Promise<void> {
  const argv = signArgv('frost', encodeMessage('frost', TEXT), {
    mailbox: createMailbox(),
    signers,
    timeoutSeconds: 20,
  });
  // The handover goes to standard error, where the test can see which share signs.
  const program = ['sh', '-c', `grep -o '"shares":.."epoch":[0-9]*' <&3 >&2; exec "$@"`, 'sh', ...argv];
  for (const { stdout, stderr } of await Promise.all(signers.map((node) => succeed(boot(node, program))))) {
    expect(stderr).toContain(`"epoch":${epoch}\n`);
    expect(verifySignature('frost', publicKey, TEXT, stdout)).toBe(true);
  }
}

async function put(node: string, document: string | undefined): Promise<void> {
  const file = join(folder, `${node}.json`);
  await writeFile(file, document ?? '', { mode: 0o600 });
  await succeed(on(node, 'put', '--from-json', '--share-file', file));
  await rm(file);
}

/** Lets the operator and the nodes take turns until no node has a step left. @returns the wallet's status. */
async function settle(nodes: readonly string[]): Promise<Ended> {
  for (let round = 0; round < MAX_ROUNDS; round += 1) {
    const status = await operator('refresh');
    const steps = await Promise.all(nodes.map((node) => on(node, 'refresh')));
    if (steps.every((step) => read(step, 'did', 0) === undefined)) return status;
  }
  throw new Error('the nodes still take steps');
}

/** Enrols a node, and adds its cluster and its entry to quorate.yaml. */
async function addNode(node: string): Promise<void> {
  const { cluster, rootToken } = clusters.get(node)!;
  await mkdir(join(folder, node), { mode: 0o700, recursive: true });
  await writeFile(join(folder, `${node}.token`), rootToken, { mode: 0o600 });
  const signingKey = read(await succeed(operator('enroll', '--home', node)), 'signingKey');
  const config = parseDocument(await readFile(join(folder, 'quorate.yaml'), 'utf8'));
  const peers = [{ name: node, address: cluster.peers[0]?.address }];
  config.setIn(['clusters', node], {
    ca: cluster.caFile,
    auth: { method: 'token-file', file: `${node}.token` },
    peers,
  });
  config.setIn(['wallets', 'treasury', 'nodes', node], {
    'cluster': node,
    'signing-key': signingKey,
    'auth': { 'method': 'approle', 'role-id': node, 'secret-id-file': `${node}.secret-id` },
    'role': { 'method': 'approle', 'secret-id-uses': 0 },
  });
  await writeFile(join(folder, 'quorate.yaml'), config.toString());
}

const changeNodes = (nodes: readonly string[], threshold: number, ...more: readonly string[]): Promise<Ended> =>
  succeed(operator('reshare', '--nodes', nodes.join(','), '--threshold', String(threshold), '--yes', ...more));

/** Runs the example's protocol. @returns each participant's output. */
async function runReshare(
  dealers: readonly string[],
  nodes: readonly string[],
  threshold: number,
  joining?: string,
): Promise<Map<string, string>> {
  const options = { dealers, nodes, threshold, mailbox: createMailbox(), timeoutSeconds: 20 };
  const outputs = [...new Set([...dealers, ...nodes])].map(async (node) => {
    const running =
      node === joining
        ? runProgram(reshareArgv({ ...options, joining: { node, publicKey } }))
        : boot(node, reshareArgv(options));
    return [node, (await succeed(running)).stdout] as const;
  });
  return new Map(await Promise.all(outputs));
}

async function admitWest(): Promise<Map<string, string>> {
  await changeNodes(THREE, 2);
  await succeed(operator('setup', '--yes', '--secret-ids', '.'));
  await operator('refresh');
  return runReshare(TWO, THREE, 2, 'west');
}

async function expectSettled(nodes: readonly string[], committed: number): Promise<void> {
  expect(read(await succeed(settle(nodes)), 'committed')).toBe(committed);
  await succeed(operator('verify'));
}

beforeAll(async () => {
  folder = await temporaryFolder('/dev/shm');
  await Promise.all(THREE.map(async (node) => clusters.set(node, await initialisedCluster({ peers: 1 }))));
  await writeFile(
    join(folder, 'quorate.yaml'),
    renderYaml({ wallets: { treasury: { threshold: 2, backup: 'none' } } }),
  );
  for (const node of TWO) await addNode(node);
  await succeed(operator('setup', '--yes', '--secret-ids', '.'));
  const options = { mailbox: createMailbox(), nodes: TWO, threshold: 2 };
  const results = await Promise.all(TWO.map((node) => succeed(runProgram(keygenArgv('frost', { ...options, node })))));
  publicKey = String(read(results[0]!, 'commitment', 0));
  for (const [position, node] of TWO.entries()) await put(node, results[position]?.stdout);
  await expectSettled(TWO, 1);
});

describe('resharing a FROST wallet', () => {
  it('lets the old nodes sign until the commit, and goes back before the confirmation', async () => {
    await addNode('west');
    const shares = await admitWest();
    await expectSigning(TWO, 1);
    for (const node of TWO) await put(node, shares.get(node));
    await settle(TWO);
    await expectSigning(TWO, 1);
    expect((await boot('west', ['true'])).status).not.toBe(0);

    // West signs the commit record, and takes no further step: the epoch is never confirmed.
    await put('west', shares.get('west'));
    await operator('refresh');
    await on('west', 'refresh');
    expect(read(await settle(TWO), 'committed')).toBe(2);
    await expectSigning(TWO, 2);

    await changeNodes(TWO, 2);
    for (const node of TWO) await succeed(on(node, 'revert', '--to', '1'));
    await expectSettled(TWO, 3);
    await expectSigning(TWO, 3);
  });

  it('goes from 2-of-2 to 2-of-3', async () => {
    for (const [node, share] of await admitWest()) await put(node, share);
    await expectSettled(THREE, 4);
    await expectSigning(['north', 'west'], 4);
    await expectSigning(['south', 'west'], 4);
  });

  it('raises the threshold to 3-of-3', async () => {
    await changeNodes(THREE, 3);
    for (const [node, share] of await runReshare(['south', 'west'], THREE, 3)) await put(node, share);
    await expectSigning(['north', 'west'], 4);
    await expectSettled(THREE, 5);
    await expectSigning(THREE, 5);
    const argv = signArgv('frost', '00', { mailbox: createMailbox(), signers: TWO });
    expect((await boot('north', argv)).stderr).toContain('--signers must name at least 3 nodes');
  });

  it('lowers the threshold again, and drops a node that has lost its machine and its cluster', async () => {
    await changeNodes(THREE, 2);
    for (const [node, share] of await runReshare(THREE, THREE, 2)) await put(node, share);
    await expectSettled(THREE, 6);

    await rename(join(folder, 'south'), join(folder, 'lost'));
    await clusters.get('south')!.cluster.discard();
    const survivors = ['north', 'west'];
    await changeNodes(survivors, 2, '--lost', 'south');
    for (const [node, share] of await runReshare(survivors, survivors, 2)) await put(node, share);
    await expectSigning(survivors, 6);
    expect(read(await settle(survivors), 'committed')).toBe(7);
    await succeed(operator('reshare', '--finish', '--lost', 'south', '--yes'));
    await expectSettled(survivors, 7);
    await expectSigning(survivors, 7);
  });
});
