import type { WalletNodeRef } from '../key-share-locations.ts';
import type { ShareOperation } from './sensitive-endpoints.ts';

/** What breaks the separation. Codes are a public contract: never renamed or reused. */
type BreachCode = 'read-threshold' | 'destroy-threshold' | 'shared-cluster' | 'custodians-overlap';

/** What keeps a proof from being one: somebody has to look, or to read more. */
type UnverifiedCode =
  | 'export-missing'
  | 'export-partial'
  | 'export-unsigned'
  | 'export-old'
  | 'cluster-mismatch'
  | 'namespace-missing'
  | 'mount-missing'
  | 'policy-strange'
  | 'custodians-unknown'
  | 'custodians-mismatch'
  | 'engines-disagree'
  | 'logins-uncertain';

/** What is shown, and breaks nothing. */
type NoteCode =
  | 'shared-root-accepted'
  | 'no-spare'
  | 'root-token'
  | 'sudo'
  | 'names-differ'
  | 'custodian-has-login'
  | 'export-old'
  | 'signature-unchecked'
  | 'server-not-asked';

/** A link of the chain to a share, for people and programs. */
export interface ReportedEscalationStep {
  readonly text: string;
  readonly policy?: string;
  readonly rule?: string;
  readonly line?: number;
}

export interface ReportedAccessPath {
  readonly cluster: string;
  readonly principal: string;
  readonly node: string;
  readonly power: ShareOperation;
  readonly steps: readonly ReportedEscalationStep[];
}

/** A change that may end a breach: without one rule, or without one login as it is. */
export interface SuggestedFix {
  readonly cluster: string;
  readonly text: string;
  /** As `buildPolicyRuleId` names it. */
  readonly rule?: string;
  /** By its name. */
  readonly principal?: string;
}

export interface ShareSeparationBreach {
  readonly code: BreachCode;
  readonly wallet?: string;
  readonly who: string;
  /** One sentence. */
  readonly what: string;
  readonly nodes: readonly WalletNodeRef[];
  /** For each node, one way there. */
  readonly ways: readonly ReportedAccessPath[];
  readonly mend: string;
  /** The smallest first; the first is `mend` as long as none was tried. */
  readonly changes?: readonly SuggestedFix[];
}

export interface ShareSeparationCoverageGap {
  readonly code: UnverifiedCode;
  readonly cluster: string;
  readonly what: string;
  readonly mend: string;
}

export interface ShareSeparationReportNote {
  readonly code: NoteCode;
  readonly cluster?: string;
  readonly what: string;
}

/** A line of the table: what somebody can do to each node's share. */
export interface AccessMatrixRow {
  readonly who: string;
  readonly clusters: readonly string[];
  readonly breach: boolean;
  readonly reach: readonly (WalletNodeRef & { readonly powers: readonly ShareOperation[]; readonly direct: boolean })[];
}

export type ShareAccessKind = 'login' | 'seal' | 'backup';

/** Custodians of whom `threshold` together can read a node's share. */
interface ReportedQuorum extends WalletNodeRef {
  readonly kind: Exclude<ShareAccessKind, 'login'>;
  readonly threshold: number;
  readonly names: readonly string[];
}

/** One of the smallest sets of people who can together read as many shares as the wallet's threshold. */
export interface SmallestColludingSet {
  readonly wallet: string;
  readonly size: number;
  /** False if the search was cut short, so that a smaller set may exist. */
  readonly exact: boolean;
  readonly people: readonly {
    readonly who: string;
    readonly ways: readonly { readonly node: string; readonly kind: ShareAccessKind }[];
  }[];
}

export interface ShareSeparationProof {
  readonly breaches: readonly ShareSeparationBreach[];
  readonly doubts: readonly ShareSeparationCoverageGap[];
  readonly notes: readonly ShareSeparationReportNote[];
  readonly rows: readonly AccessMatrixRow[];
  readonly custodians: readonly ReportedQuorum[];
  readonly smallestSets: readonly SmallestColludingSet[];
  /** How many were looked at. */
  readonly principals: number;
}

/** Names of others that are told beside a breach. */
const MAX_LISTED_NAMES = 10;

/** Breaches of one kind with one cure: one of them is told whole, of the others who they are of. */
export function groupSimilarBreaches(
  breaches: readonly ShareSeparationBreach[],
): readonly { readonly breach: ShareSeparationBreach; readonly others?: string }[] {
  const groups = Map.groupBy(breaches, ({ code, wallet, mend }) => JSON.stringify([code, wallet, mend]));
  return [...groups.values()].flatMap(([breach, ...more]) => {
    if (breach === undefined) return [];
    if (more.length === 0) return [{ breach }];
    const names = more.slice(0, MAX_LISTED_NAMES).map(({ who }) => who);
    const left = more.length - names.length;
    return [{ breach, others: `${names.join('; ')}${left > 0 ? `; and ${left} more` : ''}` }];
  });
}
