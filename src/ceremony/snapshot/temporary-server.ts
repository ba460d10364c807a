import type { ServerProduct } from '../../vault/cluster/server-product.ts';
import type { Peer } from '../../vault/cluster/peer.ts';

/** The seal that a temporary server needs for the snapshot of an auto-unseal cluster. */
export interface TemporaryServerSealConfig {
  /** A file with the seal's stanzas, which the server reads itself. */
  readonly configFile: string;
  /** The names of the variables that are passed on to the server. It gets no others. */
  readonly variables: readonly string[];
}

/** An empty Raft server on this machine's loopback interface, with a Shamir seal. It ends when this process does. */
export interface TemporaryServer {
  readonly peer: Peer;
  /** @throws QuorateError `program-failed` with the end of its log, if it has exited. */
  assertRunning(): Promise<void>;
  /** @throws QuorateError `program-failed`. */
  restartInRecoveryMode(): Promise<void>;
  /** Stops it, and deletes its data. */
  remove(): Promise<void>;
}

export interface TemporaryServers {
  /** Returns the path of the server's program. @throws QuorateError `program-missing`. */
  findProgram(flavour: ServerProduct): Promise<string>;
  /**
   * @param seal the seal that the server gets in recovery mode, and only there.
   * @throws QuorateError `program-missing`, `program-failed`; `usage` for a variable that is not set.
   */
  start(flavour: ServerProduct, seal?: TemporaryServerSealConfig): Promise<TemporaryServer>;
}
