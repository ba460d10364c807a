import type { ShareHeader } from './envelope.ts';
import type { BackupReport, ShareEpochState, PublishedShareStatusStatement } from './share-version-state.ts';
import type { HpkeDecryptor } from './hpke.ts';
import type { NodeSigner } from './signing.ts';
import type { SignedNodeStatement } from './sign-and-parse-status-statement.ts';

/** A node's KV store: its envelopes, and the signed statements of all of the wallet's nodes. */
export interface NodeShareStore {
  /** Returns the headers of the stored envelopes, oldest epoch first, without verifying their signatures. */
  headers(): Promise<readonly ShareHeader[]>;
  /** Returns the signed envelopes of these epochs, or of all, oldest first. Omits envelopes that lack a part. */
  envelopes(epochs?: readonly number[]): Promise<readonly SignedNodeStatement[]>;
  /**
   * Adds an envelope by check-and-set. If the response is lost, reads back to determine the outcome.
   * @throws QuorateError `epoch-conflict` if a different envelope of that epoch is stored.
   */
  addEnvelope(epoch: number, envelope: SignedNodeStatement): Promise<void>;
  /** Stores an envelope, replacing the epoch's existing one, if any. */
  replaceEnvelope(epoch: number, envelope: SignedNodeStatement): Promise<void>;
  /** Removes an epoch's envelope from the current KV version. */
  dropEnvelope(epoch: number): Promise<void>;
  statements(): Promise<readonly PublishedShareStatusStatement[]>;
  /** Adds statements to the list by check-and-set. Duplicates are ignored. */
  publish(statements: readonly PublishedShareStatusStatement[]): Promise<void>;
}

/** State that a node keeps on its own disk, as it cannot trust a KV store for it. Saved before it is published. */
export interface MpcNodeLocalState {
  /** The last epoch whose commit record this node has seen; 0 for none. */
  readonly committed: number;
  /** This node's decision on the epoch in progress. */
  readonly decided?: {
    readonly epoch: number;
    /** SHA-256 of the commit record that it signs, or `abandoned`. */
    readonly decision: string;
  };
  /** The last uncommitted epoch that this node signed, if an abandonment has since replaced it in `decided`. */
  readonly signed?: number;
  /**
   * The unconfirmed epoch whose share a boot has passed to the program. A test signature from before that boot can only
   * come from older shares.
   */
  readonly booted?: number;
  /** The hashes of the test signatures that were submitted before that boot. */
  readonly early?: readonly string[];
}

export interface MpcNodeStateFile {
  /**
   * Returns the state, or undefined if there is none.
   * @throws QuorateError `file-invalid` if it is unreadable.
   */
  read(): Promise<MpcNodeLocalState | undefined>;
  /** Writes the state durably and atomically: a crash leaves either the old or the new state. */
  write(state: MpcNodeLocalState): Promise<void>;
  /** Returns the node's copy of the committed epoch's record, or an empty list if it has none. */
  readRecord(): Promise<readonly PublishedShareStatusStatement[]>;
  writeRecord(record: readonly PublishedShareStatusStatement[]): Promise<void>;
  /**
   * Runs `work` while holding this node's lock for the wallet, so that no other process changes the state or makes a
   * conflicting decision. Not reentrant.
   * @throws QuorateError `node-busy` if another process does not release the lock in time.
   */
  exclusively<T>(work: () => Promise<T>): Promise<T>;
}

/** The node's private keys, in files, systemd credentials or an HSM token. */
export interface MpcNodeKeys {
  readonly signer: NodeSigner;
  /** Returns an epoch's public encryption key, generating the key pair if necessary. */
  make(epoch: number): Promise<string>;
  /** Returns an epoch's decryptor, or undefined if its key does not exist. */
  opener(epoch: number): Promise<HpkeDecryptor | undefined>;
  epochs(): Promise<readonly number[]>;
  /** Destroys an epoch's private key. Idempotent. */
  destroy(epoch: number): Promise<void>;
}

/** One node's KV store, local state and keys, on which the refresh steps operate. */
export interface MpcNode {
  readonly name: string;
  readonly store: NodeShareStore;
  readonly state: MpcNodeStateFile;
  readonly keys: MpcNodeKeys;
  /**
   * Runs the wallet's verifier, if it has one.
   * @throws QuorateError `commitment-mismatch` if it rejects the input.
   */
  readonly verify?: (
    headers: readonly Omit<ShareHeader, 'hash'>[],
    own: { readonly node: string; readonly share: Uint8Array },
  ) => Promise<void>;
  /**
   * Checks that the successor of the `committed` epoch could be backed up now.
   * @throws QuorateError `epoch-stale` for a keyring with a later backup; `key-unusable`, `policy`, and file errors.
   */
  readonly checkBackup?: (committed: number) => Promise<void>;
  /** Writes missing copies of a committed epoch's backup, and reads it back from all configured folders. */
  readonly backUp?: (epoch: ShareEpochState) => Promise<BackupReport>;
}
