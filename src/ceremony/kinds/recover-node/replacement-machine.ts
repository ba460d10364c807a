import type { RecoverNodeScript } from '../../../ceremony-protocol/scripts/recover-node.ts';
import type { WalletConfig } from '../../../config/config.ts';
import type { OpenPgp } from '../../../core/openpgp/openpgp.ts';
import type { PeerSession } from '../../../vault/cluster/peer.ts';
import type { SigningKeyChange } from '../../../wallet/setup/replace-signing-key.ts';
import type { MpcNode } from '../../../wallet/shares/mpc-node-types.ts';
import type { Wallet } from '../../../wallet/shares/share-version-state.ts';
import type { MpcNodeKvStoreConnection } from '../../../wallet/shares/sync-share-status-statements.ts';

export interface ReplacementMachineSelector {
  readonly script: RecoverNodeScript;
  readonly scriptFolder: string;
}

/** A wallet or keyring that has the lost node. */
export interface NodeWallet {
  readonly name: string;
  readonly isKeyring: boolean;
  /** The wallet as this node sees it. */
  readonly wallet: Wallet;
  readonly config: WalletConfig;
  readonly nodeConfig: WalletConfig['nodes'][string];
  /** The absolute paths of the node's `copies`, and of the script's `backups`. */
  readonly backupFolders: readonly string[];
  /** The file for a new SecretID; undefined if the node does not read a plain SecretID from a file. */
  readonly secretIdFile: string | undefined;
}

/** The machine that replaces a lost MPC node: its quorate.yaml, its keys and its logins. */
export interface ReplacementMachine {
  readonly node: string;
  readonly openpgp: OpenPgp;
  /** Lists the script's wallets according to the current quorate.yaml. */
  listWallets(): Promise<readonly NodeWallet[]>;
  /** Lists the names of the node's wallets that the script leaves out. */
  listOmittedWallets(): Promise<readonly string[]>;
  /** Reports whether the node's keys are in an HSM, or will be. */
  usesHsm(): Promise<boolean>;
  /** Returns this machine's public signing key, if it has one. Creates nothing. */
  readSigningKey(): Promise<string | undefined>;
  /** Creates the signing key and the state files that are missing. @returns the public signing key. */
  enroll(): Promise<string>;
  /** Shows the changes to quorate.yaml, asks the question, and writes the file. */
  pinKey(changes: readonly SigningKeyChange[], question: string): Promise<void>;
  /** @throws QuorateError `cancelled`, `terminal-needed`. */
  confirm(question: string): Promise<void>;
  /** Connects to the stores of all of the wallet's nodes, as an operator. */
  connectToStores(wallet: NodeWallet): Promise<readonly MpcNodeKvStoreConnection[]>;
  /** Returns the operator's session on the node's cluster, in the node's namespace. */
  openAdminSession(wallet: NodeWallet): Promise<PeerSession>;
  /** Announces writes to `quorate watch`. */
  announceWrites(session: PeerSession, paths: readonly string[]): Promise<void>;
  /** Opens the node and logs in as the node. `prepare` runs before each actual login. */
  logIn(wallet: NodeWallet, prepare: () => Promise<unknown>): Promise<MpcNode>;
  /** Makes the next requests log in again, because tokens expire while the ceremony waits for people. */
  forgetLogins(): void;
}
