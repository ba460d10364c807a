/** Where the shares of wallets are, and who opens the seals before them: what a proof is about. */
export interface WalletTopology {
  readonly wallets: readonly WalletShareLayout[];
  readonly custodians: readonly SealCustodians[];
  /** The names of each of those who have several. */
  readonly people?: readonly (readonly string[])[];
  /** The ids that clusters must have, by name. */
  readonly clusterIds?: Readonly<Record<string, string>>;
}

export interface WalletShareLayout {
  readonly name: string;
  readonly threshold: number;
  /** Two nodes may keep their shares on one cluster: shown, and no breach. */
  readonly acceptSharedRoot: boolean;
  readonly nodes: readonly NodeShareLocation[];
}

export interface NodeShareLocation {
  readonly name: string;
  /** As `quorate.yaml` calls it, and exports with it. */
  readonly cluster: string;
  /** `team/a/`, empty for the root. */
  readonly namespace: string;
  readonly mount: string;
  /** The node's own login, where it is described: it is nobody else's, whatever it is called. */
  readonly login?: { readonly mount: string; readonly role: string };
  /** The custodians who can together decrypt a backup of the node's share. */
  readonly backup?: { readonly threshold: number; readonly holders: readonly ConfiguredCustodianIdentity[] };
}

/** Who holds the shares of one seal. */
export interface SealCustodians {
  readonly cluster: string;
  /** Of a namespace with a seal of its own; empty for the cluster's. */
  readonly namespace: string;
  readonly clusterId?: string;
  readonly threshold: number;
  readonly holders: readonly ConfiguredCustodianIdentity[];
}

export interface ConfiguredCustodianIdentity {
  readonly name: string;
  /** Fingerprints of OpenPGP and SSH keys. */
  readonly keys: readonly string[];
}

export interface WalletNodeRef {
  readonly wallet: string;
  readonly node: string;
}
