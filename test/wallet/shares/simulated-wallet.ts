import { generateKeyPairSync } from 'node:crypto';
import type { PublishedShareStatusStatement, Wallet } from '../../../src/wallet/shares/share-version-state.ts';
import { SHARE_ENVELOPE_FORMAT } from '../../../src/wallet/shares/envelope.ts';
import { type HpkeDecryptor, createDecryptorFromPem } from '../../../src/wallet/shares/hpke.ts';
import { addEncryptedShareToList } from '../../../src/wallet/shares/kv-store.ts';
import {
  mergeShareStatusStatements,
  addShareStatusStatements,
} from '../../../src/wallet/shares/merge-share-status-statements.ts';
import { runNextRefreshStep } from '../../../src/wallet/shares/refresh-steps.ts';
import type { MpcNode, MpcNodeLocalState } from '../../../src/wallet/shares/mpc-node-types.ts';
import { type NodeSigner, createSignerFromPem } from '../../../src/wallet/shares/signing.ts';
import { stageShare } from '../../../src/wallet/shares/stage-new-share.ts';
import {
  parseSignedNodeStatement,
  type SignedNodeStatement,
} from '../../../src/wallet/shares/sign-and-parse-status-statement.ts';

/** What survives a crash of one node. */
export interface Disk {
  /** As quorate.yaml describes it there. */
  wallet: Wallet;
  state: MpcNodeLocalState | undefined;
  record?: readonly PublishedShareStatusStatement[];
  envelopes: readonly SignedNodeStatement[];
  statements: readonly PublishedShareStatusStatement[];
  keys: Map<number, string>;
}

export interface WorldNode {
  readonly disk: Disk;
  /** The node, over a disk; the same one unless another is given. */
  readonly over: (disk?: Disk) => MpcNode;
}

/** Thrown by a port where the world says that the process dies. */
export class Crash extends Error {}

const PKCS8 = { type: 'pkcs8', format: 'pem' } as const;
const signingPem = (): string => generateKeyPairSync('ed25519').privateKey.export(PKCS8).toString();
const encryptionPem = (): string => generateKeyPairSync('x25519').privateKey.export(PKCS8).toString();

const openers = new Map<string, HpkeDecryptor>();
/** The real opener, which opens the same ciphertext only once: a property asks for it thousands of times. */
const openerOf = (pem: string): HpkeDecryptor => {
  const known = openers.get(pem);
  if (known !== undefined) return known;
  const real = createDecryptorFromPem(pem);
  const opened = new Map<string, Promise<Uint8Array>>();
  const opener: HpkeDecryptor = {
    key: real.key,
    open: async (sealed, info, aad) => {
      const id = Buffer.concat([sealed.enc, sealed.ciphertext, info, aad]).toString('base64');
      const plaintext = opened.get(id) ?? real.open(sealed, info, aad);
      opened.set(id, plaintext);
      return new Uint8Array(await plaintext);
    },
  };
  openers.set(pem, opener);
  return opener;
};

/** A wallet whose nodes have their stores and disks in memory, and which moves from epoch to epoch. */
interface World {
  readonly wallet: Wallet;
  /** In the order of their indices. */
  readonly all: readonly WorldNode[];
  /** Stages a node's share of an epoch: its name and the epoch, unless `more` has another one. */
  readonly stageOne: (
    node: WorldNode,
    epoch: number,
    more?: Partial<Parameters<typeof stageShare>[2]>,
  ) => Promise<void>;
  readonly stageAll: (epoch: number) => Promise<void>;
  /** Carries what each store knows to all others, as an operator does. */
  readonly carry: () => void;
  /** So many times that, and then a step of `some` nodes, or all. */
  readonly settle: (rounds?: number, some?: readonly WorldNode[]) => Promise<void>;
  /** Brings all nodes to an epoch. */
  readonly move: (epoch: number) => Promise<void>;
}

/**
 * @returns also each node under its name.
 * @param crash is asked before and after every durable effect.
 * @param more by default the wallet has a verifier that accepts every share, so that each epoch is confirmed.
 */
export function makeWorld<N extends string>(
  names: readonly N[],
  threshold = 2,
  crash: () => boolean = () => false,
  more: Partial<Wallet> = { verifier: { program: '/bin/true', readsShare: true } },
): World & Readonly<Record<N, WorldNode>> {
  const signers = names.map((name) => [name, createSignerFromPem(signingPem())] as const);
  const pinned = new Map(signers.map(([name, signer]) => [name, signer.key]));
  const wallet: Wallet = { name: 'treasury', threshold, nodes: pinned, ...more };
  const all = signers.map(([name, signer]): WorldNode => {
    const disk: Disk = { wallet, state: { committed: 0 }, envelopes: [], statements: [], keys: new Map() };
    return { disk, over: (own = disk) => nodeOver(name, own, signer, crash) };
  });
  const stageOne: World['stageOne'] = async (node, epoch, given) => {
    const share = shareOf(node.over().name, epoch);
    await stageShare(wallet, node.over(), {
      epoch,
      scheme: 'opaque',
      index: all.indexOf(node) + 1,
      commitment: [],
      share,
      ...given,
    });
  };
  const stageAll = async (epoch: number): Promise<void> => {
    for (const node of all) await stageOne(node, epoch);
  };
  const carry = (): void => {
    for (const from of all) for (const to of all) relay(from.disk, to.disk);
  };
  const settle: World['settle'] = async (rounds = 4, some = all) => {
    for (let round = 0; round < rounds; round += 1) {
      carry();
      for (const node of some) await runNextRefreshStep(wallet, node.over());
    }
    carry();
  };
  const move = async (epoch: number): Promise<void> => {
    await stageAll(epoch);
    await settle();
  };
  const byName = Object.fromEntries(names.map((name, at) => [name, all[at]])) as Record<N, WorldNode>;
  return { wallet, all, stageOne, stageAll, carry, settle, move, ...byName };
}

export const shareOf = (node: string, epoch: number): Uint8Array => new TextEncoder().encode(`${node} ${epoch}`);

export function copyOf(disk: Disk): Disk {
  return { ...disk, envelopes: [...disk.envelopes], statements: [...disk.statements], keys: new Map(disk.keys) };
}

/** What the first of three nodes has when all have acknowledged a first epoch. */
export async function committedDisk(): Promise<Disk> {
  const { east, stageAll, settle } = makeWorld(['east', 'north', 'south']);
  await stageAll(1);
  await settle(3);
  return east.disk;
}

/** Carries what one store knows to another, as an operator does. */
export function relay(from: Disk, to: Disk): void {
  to.statements = addShareStatusStatements(
    to.wallet,
    to.statements,
    mergeShareStatusStatements(to.wallet, from.statements),
  );
}

export function nodeOver(
  name: string,
  disk: Disk,
  signer: NodeSigner,
  crash: () => boolean,
  { newKey, openerFor } = { newKey: encryptionPem, openerFor: openerOf },
): MpcNode {
  const lasting = <T>(effect: () => T): Promise<T> => {
    if (crash()) return Promise.reject(new Crash());
    const result = effect();
    return crash() ? Promise.reject(new Crash()) : Promise.resolve(result);
  };
  return {
    name,
    ...(disk.wallet.verifier && { verify: () => Promise.resolve() }),
    store: {
      headers: () =>
        Promise.resolve(disk.envelopes.map((one) => parseSignedNodeStatement(SHARE_ENVELOPE_FORMAT, one).header)),
      envelopes: (epochs) => Promise.resolve(disk.envelopes.filter((one) => epochs?.includes(epochOf(one)) ?? true)),
      replaceEnvelope: (epoch, envelope) =>
        lasting(() => {
          const others = disk.envelopes.filter((one) => epochOf(one) !== epoch);
          disk.envelopes = addEncryptedShareToList(disk.wallet.name, others, epoch, envelope);
        }),
      addEnvelope: (epoch, envelope) =>
        lasting(() => {
          disk.envelopes = addEncryptedShareToList(disk.wallet.name, disk.envelopes, epoch, envelope);
        }),
      dropEnvelope: (epoch) =>
        lasting(() => {
          disk.envelopes = disk.envelopes.filter((one) => epochOf(one) !== epoch);
        }),
      statements: () => Promise.resolve(disk.statements),
      publish: (statements) =>
        lasting(() => {
          disk.statements = addShareStatusStatements(disk.wallet, disk.statements, statements);
        }),
    },
    state: {
      read: () => Promise.resolve(disk.state),
      write: (state) =>
        lasting(() => {
          disk.state = state;
        }),
      readRecord: () => Promise.resolve(disk.record ?? []),
      writeRecord: (record) =>
        lasting(() => {
          disk.record = record;
        }),
      exclusively: (work) => alone(disk, work),
    },
    keys: {
      signer,
      make: async (epoch) => {
        await lasting(() => {
          if (!disk.keys.has(epoch)) disk.keys.set(epoch, newKey());
        });
        return openerFor(disk.keys.get(epoch) ?? '').key;
      },
      opener: (epoch) => {
        const key = disk.keys.get(epoch);
        return Promise.resolve(key === undefined ? undefined : openerFor(key));
      },
      epochs: () => Promise.resolve([...disk.keys.keys()]),
      destroy: (epoch) =>
        lasting(() => {
          disk.keys.delete(epoch);
        }),
    },
  };
}

/** Who is at the state of a node, by its disk: everybody waits for who came before. */
const queues = new WeakMap<Disk, Promise<unknown>>();

function alone<T>(disk: Disk, work: () => Promise<T>): Promise<T> {
  const done = (queues.get(disk) ?? Promise.resolve()).then(work, work);
  queues.set(disk, done);
  return done;
}

function epochOf(envelope: SignedNodeStatement): number {
  return parseSignedNodeStatement(SHARE_ENVELOPE_FORMAT, envelope).header.epoch;
}
