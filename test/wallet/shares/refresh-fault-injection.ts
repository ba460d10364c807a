import { generateKeyPairSync, type KeyObject, sign } from 'node:crypto';
import { cp, readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { loadSharesAtNodeBoot } from '../../../src/wallet/shares/load-shares-at-boot.ts';
import { listUnconfirmedNodes } from '../../../src/wallet/shares/share-retirement-checks.ts';
import { computeWalletState, type Wallet } from '../../../src/wallet/shares/share-version-state.ts';
import { openNodeKeyFiles, openNodeStateFile } from '../../../src/wallet/shares/node-key-files.ts';
import { createKvShareStore } from '../../../src/wallet/shares/kv-store.ts';
import { type CuttingProxy, type Fault, startCuttingProxy } from '../../support/cutting-proxy.ts';
import { temporaryFolder } from '../../support/cluster.ts';
import { type Ended, quorateHere, startQuorate } from '../../support/quorate.ts';
import { at } from '../../support/http.ts';
import { asNode, bootHere, type NodeName, NODES, putWords, shareOf, type TestWallet } from '../../support/wallet.ts';

/** What can happen to a request, or to the command that sends it. */
export const STRIKES = ['lost', 'reply lost', 'reply cut', 'done but 500', 'killed before', 'killed after'] as const;
export type Strike = (typeof STRIKES)[number];

/** One command that was struck, and how it ended. */
export interface StruckCommand {
  readonly command: string;
  /** Which of its requests, from 1. */
  readonly request: string;
  readonly strike: Strike;
  readonly status: number | null;
}

/** A wallet whose nodes and operator reach their servers only through proxies that can strike any request. */
export interface StruckWallet {
  /**
   * Moves the wallet to `epoch`, confirms it, and retires the previous one. Each command is run once for each of its
   * requests that `choose` names a strike for, from the same stores and disks each time, and then again without a strike:
   * after the first run the nodes, looked at without touching anything, must hold a common epoch that both can read; after
   * the second all must be as if nothing had happened.
   */
  move(epoch: number, choose: (command: string, number: number) => Strike | undefined): Promise<StruckCommand[]>;
  /** The arguments that stage a node's share of an epoch, with the wallet's public key. */
  putArguments(name: NodeName, epoch: number): Promise<string[]>;
}

/** @throws where the invariant does not hold, a command fails for good, or one ends with a bug. */
export async function strikable(wallet: TestWallet): Promise<StruckWallet> {
  let strike: ((request: string) => Fault | undefined) | undefined;
  const proxies = new Map<NodeName, CuttingProxy>();
  for (const name of NODES) {
    proxies.set(name, await startCuttingProxy(wallet.clusters[name].cluster, 0, (request) => strike?.(request)));
  }
  const through = (name: NodeName) => ({ peers: [{ name, address: proxies.get(name)?.address ?? '' }] });
  // The shares are opaque text, so an ordinary key pair stands in for the MPC program and signs the challenges.
  const keyPair = generateKeyPairSync('ed25519');
  const publicKey = Buffer.from(keyPair.publicKey.export({ format: 'jwk' }).x ?? '', 'base64url').toString('hex');
  await wallet.describe({
    wallet: { 'public-key': publicKey },
    clusters: { north: through('north'), south: through('south') },
  });
  const putArguments: StruckWallet['putArguments'] = async (name, epoch) => [
    ...(await putWords(wallet, name, epoch)),
    '--commitment',
    publicKey,
  ];
  const options = { cwd: wallet.folder, launcher: true };
  const booted = join(await temporaryFolder('/dev/shm'), 'shares.json');
  const run = async ({ args }: Command): Promise<Ended> => {
    await rm(booted, { force: true });
    return quorateHere(args, options);
  };

  const struckOnce = async (command: Command, number: number, how: Strike): Promise<StruckCommand | undefined> => {
    let request: string | undefined;
    let seen = 0;
    let kill = (): unknown => undefined;
    strike = (asked) => {
      seen += 1;
      if (seen !== number) return undefined;
      request = asked;
      return faultOf(how, () => kill());
    };
    let ended: Ended;
    if (how.startsWith('killed')) {
      await rm(booted, { force: true });
      const running = startQuorate(command.args, options);
      kill = () => running.child.kill('SIGKILL');
      ended = await running.ended;
    } else {
      ended = await run(command);
    }
    strike = undefined;
    if (ended.status === 70) throw new Error(`${command.name}, request ${number} ${how}: ${ended.stderr}`);
    if (request === undefined) return undefined;
    return { command: command.name, request: `${number} ${request}`, strike: how, status: ended.status };
  };

  const cleanly = async (command: Command): Promise<{ readonly left: string; readonly requests: number }> => {
    let requests = 0;
    strike = () => {
      requests += 1;
      return undefined;
    };
    const { status, stderr } = await run(command);
    strike = undefined;
    if (status !== 0 && status !== 3) throw new Error(`${command.name}: ${stderr}`);
    await judge(wallet);
    return { left: summaryOf(await look(wallet)), requests };
  };

  return {
    putArguments,
    move: async (epoch, choose) => {
      const all: StruckCommand[] = [];
      for await (const command of listCommands(wallet, {
        epoch,
        booted,
        putArguments,
        privateKey: keyPair.privateKey,
      })) {
        const before = await look(wallet);
        await keepDisks(wallet);
        const after = await cleanly(command);
        for (let number = 1; number <= after.requests; number += 1) {
          const how = choose(command.name, number);
          if (how === undefined) continue;
          await bringBack(wallet, before);
          const struck = await struckOnce(command, number, how);
          await judge(wallet);
          const again = await cleanly(command);
          const what = `${command.name}, request ${number} ${how}`;
          if (again.left !== after.left) throw new Error(`${what}: ${again.left} in place of ${after.left}`);
          // A request that it made in the first place, it may have no reason for now.
          if (struck === undefined) continue;
          all.push(struck);
        }
      }
      const settled = await wallet.json(['shares', 'refresh', 'treasury']);
      if (settled.status !== 0) throw new Error(`the move is not settled: ${settled.stderr}`);
      for (const name of NODES) {
        const kept = await (await openNodeKeyFiles(join(wallet.folder, name), 'treasury')).epochs();
        if (kept.join() !== epoch.toString()) throw new Error(`${name} keeps the keys of epochs ${kept.join()}`);
      }
      const held = await judge(wallet);
      if (held.join() !== epoch.toString()) throw new Error(`the nodes hold ${held.join()}`);
      return all;
    },
  };
}

interface Command {
  readonly name: string;
  readonly args: readonly string[];
}

interface Move extends Pick<StruckWallet, 'putArguments'> {
  readonly epoch: number;
  /** The file to which a boot writes the shares. */
  readonly booted: string;
  readonly privateKey: KeyObject;
}

/** Yields the commands one by one, because the challenge exists only after the commit. */
async function* listCommands(wallet: TestWallet, move: Move): AsyncGenerator<Command> {
  const { epoch, booted, privateKey } = move;
  const carry: Command = { name: 'carry', args: ['shares', 'refresh', 'treasury'] };
  const of = async (what: string, args: (name: NodeName) => readonly string[] | Promise<readonly string[]>) =>
    Promise.all(NODES.map(async (name): Promise<Command> => ({ name: `${what} ${name}`, args: await args(name) })));
  const node = (name: NodeName): string[] => ['treasury', ...asNode(wallet.folder, name)];
  const put = await of('put', (name) => move.putArguments(name, epoch));
  const refresh = await of('refresh', (name) => ['shares', 'refresh', ...node(name)]);
  const boot = await of('boot', (name) => ['node', 'boot', ...node(name), '--wait', '0', '--output', booted]);
  yield* [...put, carry, ...refresh, carry, ...boot, ...refresh, carry];

  const { handed } = await bootHere(asNode(wallet.folder, 'north'), wallet.folder);
  const signature = sign(
    null,
    Buffer.from(String(at(JSON.parse(handed), 'shares', 0, 'challenge')), 'hex'),
    privateKey,
  ).toString('hex');
  const decision = ['--without-evidence', '--epoch', epoch.toString(), '--as', 'Ann', '--reason', 'a test'];
  // Each node confirms in another way, so that both ways are struck.
  yield { name: 'confirm north', args: ['shares', 'confirm', ...node('north'), '--signature', signature] };
  yield { name: 'confirm south', args: ['shares', 'confirm', ...node('south'), ...decision] };
  const retire = await of('retire', (name) => ['shares', 'refresh', ...node(name)]);
  yield* [carry, ...retire, carry, ...boot];
}

function faultOf(how: Strike, kill: () => void): Fault {
  const before = (): Promise<void> => {
    kill();
    return Promise.resolve();
  };
  switch (how) {
    case 'lost':
      return { kind: 'before-request' };
    case 'reply lost':
      return { kind: 'before-reply' };
    case 'reply cut':
      return { kind: 'within-reply', bytes: 20 };
    case 'done but 500':
      return { kind: 'internal-error' };
    case 'killed before':
      kill();
      return { kind: 'before-request' };
    case 'killed after':
      return { kind: 'before-reply', before };
  }
}

/** What is in both stores and on both nodes' disks. */
interface Moment {
  readonly stores: ReadonlyMap<string, { readonly version: number; readonly data: unknown }>;
  readonly disks: ReadonlyMap<NodeName, ReadonlyMap<string, string>>;
}

const ENTRIES = ['envelopes', 'statements'];

async function look(wallet: TestWallet): Promise<Moment> {
  const stores = new Map<string, { version: number; data: unknown }>();
  const disks = new Map<NodeName, ReadonlyMap<string, string>>();
  for (const name of NODES) {
    for (const entry of ENTRIES) {
      const { body } = await wallet.asRoot(name, 'GET', `mpc/data/treasury/${entry}`);
      const version = Number(at(body, 'data', 'metadata', 'version'));
      stores.set(`${name} ${entry}`, { version, data: at(body, 'data', 'data') });
    }
    const home = join(wallet.folder, name);
    // A lock that a killed command left goes with the next one that takes it.
    const files = (await readdir(home)).filter((file) => !file.includes('.lock.')).sort();
    disks.set(
      name,
      new Map(await Promise.all(files.map(async (file) => [file, await readFile(join(home, file), 'utf8')] as const))),
    );
  }
  return { stores, disks };
}

/** Keeps the disks, to be brought back. */
async function keepDisks(wallet: TestWallet): Promise<void> {
  for (const name of NODES) {
    await rm(join(wallet.folder, 'kept', name), { recursive: true, force: true });
    await cp(join(wallet.folder, name), join(wallet.folder, 'kept', name), { recursive: true });
  }
}

/** Everything as it was at that moment, when the disks were kept. */
async function bringBack(wallet: TestWallet, { stores }: Moment): Promise<void> {
  for (const name of NODES) {
    for (const entry of ENTRIES) {
      const path = `mpc/data/treasury/${entry}`;
      const { body } = await wallet.asRoot(name, 'GET', path);
      const { data } = stores.get(`${name} ${entry}`) ?? {};
      if (JSON.stringify(at(body, 'data', 'data')) === JSON.stringify(data)) continue;
      const options = { cas: Number(at(body, 'data', 'metadata', 'version')) };
      const { status } = await wallet.asRoot(name, 'POST', path, { data, options });
      if (status !== 200) throw new Error(`${path} could not be brought back`);
    }
    const home = join(wallet.folder, name);
    await rm(home, { recursive: true });
    await cp(join(wallet.folder, 'kept', name), home, { recursive: true });
  }
}

/** What counts of it: who has stated what of which epoch, and which keys and shares there are. */
function summaryOf({ stores, disks }: Moment): string {
  const lines: string[] = [];
  for (const [place, { data }] of stores) {
    const list = (at(data, 'envelopes') ?? JSON.parse(String(at(data, 'statements')))) as readonly {
      kind?: string;
      node: string;
      text: string;
    }[];
    const labels = list.map(({ kind = 'envelope', node, text }) => {
      // The newer kinds are stored as `retired`, with their name before the text.
      const name = /^([a-z-]+) \{/.exec(text)?.[1] ?? kind;
      return `${name} ${node} ${/"epoch":(\d+)/.exec(text)?.[1] ?? ''}`;
    });
    // A repeated decision is recorded again, with its new time.
    const each = labels.filter((label, index) => !label.startsWith('confirmed') || labels.indexOf(label) === index);
    lines.push(`${place}: ${each.sort().join(', ')}`);
  }
  for (const [name, files] of disks) {
    lines.push(
      `${name}: ${[...files.keys()].join(', ')}, ${/"committed":\d+/.exec(files.get('treasury.state.json') ?? '')?.[0] ?? ''}`,
    );
  }
  return lines.join('; ');
}

/** What both nodes would start with now, of which nothing changes by looking. @returns the epochs that both can read. */
async function judge(wallet: TestWallet): Promise<readonly number[]> {
  const pinned: Wallet = { name: 'treasury', threshold: 2, nodes: new Map(Object.entries(wallet.keys)) };
  const held: number[][] = [];
  for (const name of NODES) {
    const home = join(wallet.folder, name);
    const nothing = (): Promise<void> => Promise.resolve();
    const store = {
      ...createKvShareStore(wallet.root[name], 'mpc', pinned),
      publish: nothing,
      addEnvelope: nothing,
      dropEnvelope: nothing,
    };
    const state = { ...openNodeStateFile(home, 'treasury'), write: nothing };
    const keys = await openNodeKeyFiles(home, 'treasury');
    const statements = await store.statements();
    const node = { name, store: { ...store, statements: () => Promise.resolve(statements) }, state, keys };
    const { shares } = await loadSharesAtNodeBoot(pinned, node);
    const view = computeWalletState(pinned, statements);
    const current = view.epochs.get(view.committed);
    if (current !== undefined && listUnconfirmedNodes(view, current).length > 0) {
      const { previous } = current;
      if (!(await keys.epochs()).includes(previous)) throw new Error(`${name} retired epoch ${previous} too early`);
    }
    for (const { epoch, share } of shares) {
      const text = new TextDecoder().decode(share);
      if (text !== shareOf(name, epoch)) throw new Error(`${name} has another share of epoch ${epoch}`);
    }
    held.push(shares.map(({ epoch }) => epoch));
  }
  const [one = [], other = []] = held;
  const common = one.filter((epoch) => other.includes(epoch));
  if (common.length === 0) throw new Error(`no common epoch: north has ${one.join()}, south has ${other.join()}`);
  return common;
}
