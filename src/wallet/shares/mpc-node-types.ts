import type { ShareHeader } from './envelope.ts';
import type { BackupReport, ShareEpochState, PublishedEpochStatement } from './share-version-state.ts';
import type { HpkeDecryptor } from './hpke.ts';
import type { NodeSigner } from './signing.ts';
import type { SignedNodeStatement } from './signed-node-statement.ts';

/** A node's own place in the store: its envelopes, and what all nodes of the wallet have stated. */
export interface NodeShareStore {
  /** The headers of the stored envelopes, oldest epoch first. Their signatures are not checked. */
  headers(): Promise<readonly ShareHeader[]>;
  /** The signed envelopes of these epochs, or of all, oldest first. One that lacks a part is left out. */
  envelopes(epochs?: readonly number[]): Promise<readonly SignedNodeStatement[]>;
  /**
   * Stores an envelope beside those that are there, by check-and-set; a lost reply is settled by reading back.
   * @throws QuorateError `epoch-conflict` when another envelope of that epoch is stored.
   */
  addEnvelope(epoch: number, envelope: SignedNodeStatement): Promise<void>;
  /** Stores an envelope in place of the epoch's present one, if there is any. */
  replaceEnvelope(epoch: number, envelope: SignedNodeStatement): Promise<void>;
  /** Takes an epoch's envelope out of the current version. */
  dropEnvelope(epoch: number): Promise<void>;
  statements(): Promise<readonly PublishedEpochStatement[]>;
  /** Adds statements to the list; those that are there already change nothing. Check-and-set, as above. */
  publish(statements: readonly PublishedEpochStatement[]): Promise<void>;
}

/** What a node must not forget, and what no store can tell it: kept on the node, durable before it is published. */
export interface MpcNodeLocalState {
  /** The last epoch whose commit record this node has seen; 0 for none. */
  readonly committed: number;
  /** What this node decided for the epoch under way. */
  readonly decided?: {
    readonly epoch: number;
    /** SHA-256 of the commit record that it signs, or `abandoned`. */
    readonly decision: string;
  };
  /** The last uncommitted epoch that this node signed, once an abandonment has taken its place in `decided`. */
  readonly signed?: number;
  /** The unconfirmed epoch that a boot has handed over. Without that, a test signature was made with older shares. */
  readonly booted?: number;
  /** The hashes of the test signatures that were offered before that boot. */
  readonly early?: readonly string[];
}

export interface MpcNodeStateFile {
  /** undefined where there is none. @throws QuorateError `file-invalid` for one that cannot be read. */
  read(): Promise<MpcNodeLocalState | undefined>;
  /** On disk when it returns: the old state or the new one after a crash, never half of either. */
  write(state: MpcNodeLocalState): Promise<void>;
  /** The node's copy of the committed epoch's record; empty where it has none. */
  readRecord(): Promise<readonly PublishedEpochStatement[]>;
  writeRecord(record: readonly PublishedEpochStatement[]): Promise<void>;
  /**
   * Runs `work` while no other process of this node is at such work for the wallet: what it reads is still so when it
   * writes, and what it decides nobody else decides otherwise. Not to be nested.
   * @throws QuorateError `node-busy` when another does not come to its end.
   */
  exclusively<T>(work: () => Promise<T>): Promise<T>;
}

/** The node's private keys, in files, credentials or a token. */
export interface MpcNodeKeys {
  readonly signer: NodeSigner;
  /** The public key of an epoch, made when there is none yet. */
  make(epoch: number): Promise<string>;
  /** undefined when there is none (any more). */
  opener(epoch: number): Promise<HpkeDecryptor | undefined>;
  epochs(): Promise<readonly number[]>;
  /** Destroys the private key; done already is done. */
  destroy(epoch: number): Promise<void>;
}

/** One node, as the steps of a move work on it. */
export interface MpcNode {
  readonly name: string;
  readonly store: NodeShareStore;
  readonly state: MpcNodeStateFile;
  readonly keys: MpcNodeKeys;
  /** Runs the wallet's verifier, if it has one. @throws QuorateError `commitment-mismatch` when that refuses. */
  readonly verify?: (
    headers: readonly Omit<ShareHeader, 'hash'>[],
    own: { readonly node: string; readonly share: Uint8Array },
  ) => Promise<void>;
  /** Reads the backup of a committed epoch back from all configured folders, after writing it where it is missing. */
  readonly backUp?: (epoch: ShareEpochState) => Promise<BackupReport>;
}
