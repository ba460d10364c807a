// Servers: none
import { randomBytes, randomUUID } from 'node:crypto';
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { verifyShareCommitment } from '../../../src/wallet/shares/feldman-commitment.ts';
import { type ProgramResult, runProgram } from '../library/run-program.ts';
import {
  encodeMessage,
  keygenArgv,
  type Library,
  publicKeyArgv,
  refreshArgv,
  reshareArgv,
  type ReshareOptions,
  SCHEMES,
  signArgv,
  TESTED_LIBRARIES,
  verifyChallenge,
  verifySignature,
} from './driver.ts';

/** The output of keygen and refresh. */
interface ShareDocument {
  readonly scheme: string;
  readonly index: number;
  readonly commitment: string[];
  readonly run: string;
  readonly share: string;
}

interface Entry extends ShareDocument {
  readonly epoch: number;
  readonly threshold: number;
  readonly indexes: Record<string, number>;
  readonly challenge: string;
}

/** Each node's entry in its handover, by node. */
type Epoch = Readonly<Record<string, Entry>>;

const TEXT = 'pay 1 coin';
const folder = mkdtempSync(join(tmpdir(), 'quorate-programs-'));
afterAll(() => {
  rmSync(folder, { recursive: true });
});

const createMailbox = (): string => join(folder, randomUUID());
const toHandover = (node: string, entry: Entry): object => ({ wallet: 'treasury', node, shares: [entry] });
const listMessages = (mailbox: string): string[] => readdirSync(mailbox).filter((name) => !name.startsWith('aborted'));

/** Combines the programs' output as `shares put`, `shares refresh` and `node boot` do. */
function commitEpoch(epoch: number, threshold: number, nodes: readonly string[], results: ProgramResult[]): Epoch {
  expect(results.map(({ status, stderr }) => ({ status, stderr }))).toEqual(
    nodes.map(() => ({ status: 0, stderr: '' })),
  );
  const documents = results.map(({ stdout }) => JSON.parse(stdout) as ShareDocument);
  expect(new Set(documents.map(({ run, commitment }) => [run, ...commitment].join())).size).toBe(1);
  const indexes = Object.fromEntries(nodes.map((node, at) => [node, documents[at]!.index]));
  const challenge = randomBytes(32).toString('hex');
  return Object.fromEntries(
    nodes.map((node, at) => [node, { ...documents[at]!, epoch, threshold, indexes, challenge }]),
  );
}

function runNodes(argv: readonly string[], epoch: Epoch): Promise<ProgramResult[]> {
  return Promise.all(Object.entries(epoch).map(([node, entry]) => runProgram(argv, toHandover(node, entry))));
}

async function keygen(library: Library, nodes: readonly string[], threshold: number): Promise<Epoch> {
  const mailbox = createMailbox();
  const runs = nodes.map((node) => runProgram(keygenArgv(library, { mailbox, node, nodes, threshold })));
  const epoch = commitEpoch(1, threshold, nodes, await Promise.all(runs));
  expect(readdirSync(mailbox)).toEqual([]);
  return epoch;
}

async function refresh(library: Library, previous: Epoch): Promise<Epoch> {
  const { epoch, threshold } = previous['north']!;
  const results = await runNodes(refreshArgv(library, { mailbox: createMailbox() }), previous);
  return commitEpoch(epoch + 1, threshold, Object.keys(previous), results);
}

async function sign(library: Library, message: string, epoch: Epoch, signers?: readonly string[]): Promise<string> {
  const argv = signArgv(library, message, { mailbox: createMailbox(), ...(signers && { signers }) });
  const signing = Object.entries(epoch).filter(([node]) => signers?.includes(node) ?? true);
  const results = await runNodes(argv, Object.fromEntries(signing));
  const signature = results[0]!.stdout;
  expect(results).toEqual(signing.map(() => ({ status: 0, stdout: signature, stderr: '' })));
  expect(signature).toMatch(/^[\da-f]{128}\n$/);
  return signature;
}

/** Expects every node to fail before its timeout, without output or leftover messages, and returns the errors. */
async function expectFailure(createArgv: (mailbox: string) => string[], epoch: Epoch): Promise<string> {
  const mailbox = createMailbox();
  const results = await runNodes(createArgv(mailbox), epoch);
  const errors = results.map(({ stderr }) => stderr).join('');
  expect(results).toMatchObject(results.map(() => ({ status: 1, stdout: '' })));
  expect(errors).not.toContain('timed out');
  expect(listMessages(mailbox)).toEqual([]);
  return errors;
}

describe.each(TESTED_LIBRARIES)('the %s node', (library) => {
  const message = encodeMessage(library, TEXT);
  const signing = (mailbox: string): string[] => signArgv(library, message, { mailbox });
  let first: Epoch;
  let second: Epoch;
  let publicKey: string;

  beforeAll(async () => {
    first = await keygen(library, ['north', 'south'], 2);
    second = await refresh(library, first);
    publicKey = first['north']!.commitment[0]!;
  });

  it('replaces the shares in a refresh, and keeps the key and the indexes', async () => {
    const indexes = library === 'frost' ? { north: 1, south: 2 } : { north: 0, south: 1 };
    for (const node of ['north', 'south']) {
      expect(second[node]).toMatchObject({ scheme: SCHEMES[library], indexes });
      expect(second[node]!.share).not.toBe(first[node]!.share);
      expect(second[node]!.run).not.toBe(first[node]!.run);
    }
    const file = join(folder, `${library}.json`);
    writeFileSync(file, JSON.stringify(toHandover('south', second['south']!)));
    expect((await runProgram([...publicKeyArgv(library), '--handover', file])).stdout).toBe(`${publicKey}\n`);
  });

  it('signs under the same public key before and after a refresh', async () => {
    for (const epoch of [first, second]) {
      const signature = await sign(library, message, epoch);
      expect(verifySignature(library, publicKey, TEXT, signature)).toBe(true);
      expect(verifySignature(library, publicKey, 'pay 2 coins', signature)).toBe(false);
    }
  });

  it("signs the epoch's challenge", async () => {
    const signature = await sign(library, 'challenge', second);
    expect(verifyChallenge(library, publicKey, second['north']!.challenge, signature)).toBe(true);
    expect(verifyChallenge(library, publicKey, first['north']!.challenge, signature)).toBe(false);
  });

  it('does not sign with shares of two epochs or two runs', async () => {
    const north = second['north']!;
    const otherRun = await refresh(library, first);
    for (const south of [first['south']!, otherRun['south']!]) {
      expect(await expectFailure(signing, { north, south })).toMatch(/disagree on: (epoch, )?run/);
      // With matching metadata, only the protocol itself can notice.
      const disguised = { ...second['south']!, share: south.share };
      expect(await expectFailure(signing, { north, south: disguised })).not.toContain('disagree');
    }
  });

  it('does not refresh a stale share', async () => {
    const south = { ...second['south']!, share: first['south']!.share };
    await expectFailure((mailbox) => refreshArgv(library, { mailbox }), { ...second, south });
  });

  it('signs with any two of three nodes, and not with one', async () => {
    const generated = await keygen(library, ['north', 'south', 'east'], 2);
    const refreshed = await refresh(library, generated);
    const key = generated['north']!.commitment[0]!;
    for (const [epoch, signers] of [
      [generated, ['north', 'east']],
      [refreshed, ['south', 'east']],
      [refreshed, ['south', 'north']],
    ] as const) {
      expect(verifySignature(library, key, TEXT, await sign(library, message, epoch, signers))).toBe(true);
    }
    const alone = signArgv(library, message, { mailbox: createMailbox(), signers: ['east'] });
    expect(await runNodes(alone, { east: refreshed['east']! })).toEqual([
      { status: 1, stdout: '', stderr: 'error: --signers must name at least 2 nodes\n' },
    ]);
  });

  it('times out when a peer is offline, and leaves no message', async () => {
    const mailbox = createMailbox();
    const results = await runNodes(refreshArgv(library, { mailbox, timeoutSeconds: 0.1 }), { north: first['north']! });
    expect(results).toEqual([
      { status: 1, stdout: '', stderr: 'error: timed out waiting for south in round "start"\n' },
    ]);
    expect(listMessages(mailbox)).toEqual([]);
  });
});

describe('FROST shares', () => {
  it("pass quorate's Feldman check after key generation and refresh, with a threshold of 3", async () => {
    const generated = await keygen('frost', ['north', 'south', 'east'], 3);
    const refreshed = await refresh('frost', generated);
    for (const entry of [...Object.values(generated), ...Object.values(refreshed)]) {
      expect(await verifyShareCommitment(entry, Buffer.from(entry.share, 'base64'))).toBe('checked');
    }
    const signature = await sign('frost', encodeMessage('frost', TEXT), refreshed);
    expect(verifySignature('frost', generated['north']!.commitment[0]!, TEXT, signature)).toBe(true);
  });
});

describe('FROST resharing', () => {
  type Change = Pick<ReshareOptions, 'dealers' | 'nodes' | 'threshold'>;
  const GROW: Change = { dealers: ['north', 'south'], nodes: ['north', 'south', 'west'], threshold: 2 };
  let first: Epoch;
  let publicKey: string;

  beforeAll(async () => {
    first = await keygen('frost', ['north', 'south'], 2);
    publicKey = first['north']!.commitment[0]!;
  });

  /** Returns the results of the new nodes, followed by those of the leaving dealers. */
  async function runReshare(previous: Epoch, change: Change, expectedKey = publicKey): Promise<ProgramResult[]> {
    const options = { ...change, mailbox: createMailbox() };
    const results = await Promise.all(
      [...new Set([...change.nodes, ...change.dealers])].map((node) =>
        previous[node] === undefined
          ? runProgram(reshareArgv({ ...options, joining: { node, publicKey: expectedKey } }))
          : runProgram(reshareArgv(options), toHandover(node, previous[node])),
      ),
    );
    expect(listMessages(options.mailbox)).toEqual([]);
    return results;
  }

  async function expectRefusal(run: Promise<ProgramResult[]>, error: string): Promise<void> {
    const results = await run;
    expect(results).toMatchObject(results.map(() => ({ status: 1, stdout: '' })));
    expect(results.map(({ stderr }) => stderr).join('')).toContain(error);
  }

  it('keeps the public key while nodes join and leave, and the threshold rises and falls', async () => {
    let epoch = first;
    for (const change of [
      GROW,
      // South stays without dealing.
      { dealers: ['west', 'north'], nodes: ['west', 'south', 'north'], threshold: 3 },
      { dealers: ['north', 'south', 'west'], nodes: ['east', 'centre'], threshold: 2 },
    ]) {
      const { nodes, threshold } = change;
      const results = await runReshare(epoch, change);
      const leaving = results.splice(nodes.length);
      expect(leaving).toEqual(leaving.map(() => ({ status: 0, stdout: '', stderr: '' })));
      epoch = commitEpoch(2, threshold, nodes, results);
      for (const entry of Object.values(epoch)) {
        expect(await verifyShareCommitment(entry, Buffer.from(entry.share, 'base64'))).toBe('checked');
      }
      const signature = await sign('frost', encodeMessage('frost', TEXT), epoch, nodes.slice(-threshold));
      expect(verifySignature('frost', publicKey, TEXT, signature)).toBe(true);
    }
  });

  it('names a dealer whose share is wrong', async () => {
    const south = { ...first['south']!, share: first['north']!.share };
    await expectRefusal(runReshare({ ...first, south }, GROW), 'south dealt an invalid part');
  });

  it('refuses dealers of two epochs', async () => {
    const { south } = await refresh('frost', first);
    await expectRefusal(runReshare({ ...first, south: south! }, GROW), 'dealt an invalid part');
  });

  it('gives a joining node no share of another key', async () => {
    await expectRefusal(runReshare(first, GROW, first['north']!.commitment[1]), 'disagree on: publicKey');
  });

  it('refuses too few dealers, and a dealer without a share', async () => {
    const argv = reshareArgv({ ...GROW, dealers: ['north'], mailbox: createMailbox() });
    await expectRefusal(runNodes(argv, first), '--dealers must name at least 2 nodes');
    await expectRefusal(runReshare({ north: first['north']! }, GROW), 'a dealer needs its share');
  });
});
