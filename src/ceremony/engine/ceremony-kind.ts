import type { GenericSchema } from 'valibot';
import type { CeremonyPolicy } from '../../config/config.ts';
import type { OpenPgp } from '../../core/openpgp/openpgp.ts';
import type { ProductSpecificEndpointName } from '../../vault/cluster/server-product.ts';
import type { Peer, SealStatus, PeerSession } from '../../vault/cluster/peer.ts';
import type { Wallet } from '../../wallet/shares/share-version-state.ts';
import type { MpcNode } from '../../wallet/shares/mpc-node-types.ts';
import type { RemoteCustodians } from '../remote/remote-custodians-interface.ts';
import type { CeremonyDependencies } from './ceremony-dependencies.ts';
import type { ParticipantInteraction } from '../people/participant-prompts.ts';
import type { RecordEvent, RecordLine } from '../record/events.ts';
import type { BaseCeremonyScript } from './ceremony-script-schema.ts';
import type { PgpKeysByOwner } from '../shares/pgp-keys.ts';
import type { Roster } from '../roster/schema.ts';
import type { TemporaryServers } from '../snapshot/temporary-server.ts';
import type { PreflightFinding } from '../preflight/findings.ts';

export interface CeremonyCluster {
  /** As quorate.yaml calls it; in a namespace with that behind it: `prod-eu/team/a`. */
  readonly name: string;
  /** The servers, or what they are in the namespace. */
  readonly peers: readonly Peer[];
  /** The namespace with a seal of its own in which the ceremony works. */
  readonly namespace?: string;
  /** The namespace in which quorate.yaml has people log in, from the root on; the root where there is none. */
  readonly home?: string;
  /** The namespaces with seals of their own that quorate.yaml names. */
  readonly namespaces?: readonly string[];
  /** The folders of quorate.yaml and of the roster. The custodians' public keys may be in `keys/` there. */
  readonly configFolders?: readonly string[];
}

export interface MpcWalletNodeSelector {
  readonly wallet: string;
  readonly node: string;
  readonly home?: string | undefined;
}

export interface MpcWalletNode {
  readonly wallet: Wallet;
  readonly node: MpcNode;
  /** The name of the node's cluster in quorate.yaml. */
  readonly cluster: string | undefined;
  readonly openpgp: OpenPgp;
}

/** What a step runs with. Kinds know nothing of terminals, files outside the folder, or other programs. */
export interface CeremonyContext {
  readonly cluster: CeremonyCluster;
  readonly people: ParticipantInteraction;
  /** The way to custodians who take part from their own machines; without one all are in the room. */
  readonly remote?: RemoteCustodians;
  readonly policy: CeremonyPolicy;
  readonly tools: CeremonyDependencies;
  /** The ceremony's folder; all outputs go there. */
  readonly folder: string;
  /** What files that the script names are relative to. */
  readonly scriptFolder: string;
  /** Who holds which share now, where a roster is kept. */
  readonly roster?: Roster;
  /** Rosters of other clusters, so that their shares are called by their name. */
  readonly otherRosters?: readonly Roster[];
  /** The record so far, and one more event for it, on disk when this resolves. `step` is filled in. */
  readonly events: readonly RecordLine[];
  record(event: RecordEvent): Promise<void>;
  readonly signal: AbortSignal;
  /** Logs in on a peer as quorate.yaml says; the caller closes the session. @throws QuorateError `token-missing`, `denied`. */
  login(peer: Peer): Promise<PeerSession>;
  /** The same cluster in a namespace with a seal of its own, and who holds the shares of that. */
  enter?(namespace: string): Promise<Pick<CeremonyContext, 'cluster' | 'login' | 'roster' | 'otherRosters'>>;
  /** This machine as a node of a wallet, logged in as that node. It is opened once, and closed when the command ends. */
  readonly walletNode?: (choice: MpcWalletNodeSelector) => Promise<MpcWalletNode>;
  /** Starts servers on this machine, to open snapshots in. */
  readonly temporaryServers?: TemporaryServers;
}

/** What a preflight looks with. */
export type PreflightContext = Pick<
  CeremonyContext,
  | 'cluster'
  | 'policy'
  | 'tools'
  | 'signal'
  | 'login'
  | 'roster'
  | 'enter'
  | 'scriptFolder'
  | 'walletNode'
  | 'temporaryServers'
> & {
  /** Set if custodians take part from their own machines. A check without a ceremony sends no invitations. */
  readonly remote?: RemoteCustodians | true;
};

/** What a ceremony asks of remote custodians. The script's own custodians always have to sign for their new shares. */
export interface RemoteCustodianRequirements {
  /** Whether a threshold of the roster's holders signs receipts. */
  readonly usesRoster: boolean;
  /** The operation that takes their shares, unless they only unseal. */
  readonly operation?: ProductSpecificEndpointName;
}

/** A numbered step of the printed script. `check` prints the list, `run` executes it, `resume` asks `done`. */
export interface CeremonyStep {
  readonly id: string;
  readonly title: string;
  readonly who: string;
  /** Whether the servers (and the outputs on disk) say that nothing is left to do here. Changes nothing. */
  done(run: CeremonyContext): boolean | Promise<boolean>;
  run(run: CeremonyContext): Promise<void>;
  /** Does the work of this step, what people do before it included, and clears away what it must not leave when it fails. */
  guard?(run: CeremonyContext, work: () => Promise<void>): Promise<void>;
}

/** A kind of ceremony, for scripts of type `S`. */
export interface CeremonyKind<S extends BaseCeremonyScript = BaseCeremonyScript> {
  readonly name: string;
  readonly schema: GenericSchema<unknown, S>;
  /** Checks that a schema cannot express; every fault at once. */
  faults(script: S): readonly string[];
  /** Reads the live cluster and the keys; changes nothing. */
  preflight(script: S, run: PreflightContext, keys: PgpKeysByOwner): Promise<readonly PreflightFinding[]>;
  /**
   * Describes the part of remote custodians for the preflight; undefined if they have none.
   * @param seal undefined if no peer reports its seal.
   */
  remoteNeeds?(
    script: S,
    seal: SealStatus | undefined,
    cluster: CeremonyCluster,
  ): RemoteCustodianRequirements | undefined;
  steps(script: S, keys: PgpKeysByOwner): readonly CeremonyStep[];
}

/** The same run with some of its parts replaced; its record goes on being the one. */
export function overrideCeremonyContext(
  run: CeremonyContext,
  parts: Partial<Omit<CeremonyContext, 'events' | 'people'>> & { readonly people?: Partial<CeremonyContext['people']> },
): CeremonyContext {
  return {
    ...run,
    ...parts,
    people: parts.people === undefined ? run.people : { ...run.people, ...parts.people },
    get events() {
      return run.events;
    },
  };
}
