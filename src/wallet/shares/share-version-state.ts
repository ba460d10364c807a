import * as v from 'valibot';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { sha256OfText, shareHeaderSchema, type ShareHeader, curvePointSchema } from './envelope.ts';
import { getLatestNodeSet, getNodeSet, type WalletMembership } from './node-sets.ts';
import {
  epochSchema,
  statementHashSchema,
  isStatementSignedWithKey,
  walletOrNodeNameSchema,
  parseSignedNodeStatement,
  plainText,
  timestampSchema,
  type SignedNodeStatement,
  signedNodeStatementSchema,
} from './sign-and-parse-status-statement.ts';

/** States that the node has stored its share of this epoch under this hash, and can read it. */
export const SHARE_STAGED_STATEMENT_FORMAT = {
  format: 'quorate-staged/1',
  schema: v.strictObject({ header: shareHeaderSchema, envelope: statementHashSchema }),
} as const;

/**
 * The commit record of an epoch: one text that all nodes sign. The epoch is committed once every node has signed it. A
 * node signs at most one record per epoch, and none for an epoch that it has abandoned.
 */
export const NEW_SHARES_COMMIT_STATEMENT_FORMAT = {
  format: 'quorate-commit/1',
  schema: v.strictObject({
    wallet: walletOrNodeNameSchema,
    epoch: epochSchema,
    previous: v.pipe(v.number(), v.integer(), v.minValue(0)),
    /** The hashes of all staged envelopes, by node in alphabetical order. */
    staged: v.array(v.strictObject({ node: walletOrNodeNameSchema, envelope: statementHashSchema })),
  }),
} as const;

/** States that the node has not signed this epoch's commit record, and never will. */
export const REFRESH_ABANDONED_STATEMENT_FORMAT = {
  format: 'quorate-abandoned/1',
  schema: v.strictObject({ wallet: walletOrNodeNameSchema, epoch: epochSchema }),
} as const;

/** States that the node has this epoch's commit record, and can read its share. */
export const COMMIT_ACKNOWLEDGED_STATEMENT_FORMAT = {
  format: 'quorate-acknowledged/1',
  schema: v.strictObject({ wallet: walletOrNodeNameSchema, epoch: epochSchema, commit: statementHashSchema }),
} as const;

/** States that the node has destroyed its private keys of this epoch and all earlier ones. */
export const OLD_SHARES_RETIRED_STATEMENT_FORMAT = {
  format: 'quorate-retired/1',
  schema: v.strictObject({ wallet: walletOrNodeNameSchema, epoch: epochSchema }),
} as const;

/** A person's signed decision. */
export const decisionSchema = v.strictObject({ by: plainText(80), reason: plainText(400), time: timestampSchema });
export type Decision = v.InferOutput<typeof decisionSchema>;
const manualConfirmationSchema = v.strictObject({ type: v.literal('decision'), ...decisionSchema.entries });

/** States that a person on this node has decided to retire the wallet for good. A later epoch withdraws the decision. */
export const WALLET_CLOSED_STATEMENT_FORMAT = {
  format: 'quorate-closed/1',
  schema: v.strictObject({
    wallet: walletOrNodeNameSchema,
    epoch: epochSchema,
    commit: statementHashSchema,
    ...decisionSchema.entries,
  }),
} as const;

/** Evidence that an epoch's shares are consistent, and belong to the wallet's key. */
const evidenceSchema = v.variant('type', [
  v.strictObject({ type: v.literal('commitment') }),
  v.strictObject({ type: v.literal('verifier') }),
  v.strictObject({ type: v.literal('keyring') }),
  v.strictObject({
    type: v.literal('signature'),
    algorithm: v.picklist(['ed25519', 'ecdsa', 'bip340']),
    signature: curvePointSchema,
  }),
  manualConfirmationSchema,
]);
export type ShareValidityEvidence = v.InferOutput<typeof evidenceSchema>;

/** States that the node has this evidence, that all backups are reported, and that it has reread its share since. */
export const NEW_SHARES_WORK_STATEMENT_FORMAT = {
  format: 'quorate-confirmed/1',
  schema: v.strictObject({
    wallet: walletOrNodeNameSchema,
    epoch: epochSchema,
    commit: statementHashSchema,
    evidence: evidenceSchema,
  }),
} as const;

const backupCopySchema = v.strictObject({ offDisk: v.boolean(), region: v.exactOptional(plainText(64)) });

/**
 * States that the node has read back these copies of its share's backup, at an unknown time. Versions up to d52d2e56
 * know no other report, and retire no epoch without this one.
 */
export const SHARE_BACKED_UP_STATEMENT_FORMAT = {
  format: 'quorate-backed-up/1',
  schema: v.strictObject({
    wallet: walletOrNodeNameSchema,
    epoch: epochSchema,
    commit: statementHashSchema,
    manifest: statementHashSchema,
    /** The hash of the threshold and the custodians, so that a changed list is noticed. */
    custodians: statementHashSchema,
    copies: v.array(backupCopySchema),
  }),
} as const;
export type UndatedBackupReport = v.InferOutput<typeof SHARE_BACKED_UP_STATEMENT_FORMAT.schema>;

/** The first fields of a statement that a later one supersedes: see `isLaterStatement`. */
const renewableEntries = {
  wallet: walletOrNodeNameSchema,
  epoch: epochSchema,
  sequence: v.pipe(v.number(), v.safeInteger(), v.minValue(1)),
  time: timestampSchema,
  commit: statementHashSchema,
};

/** States which copies of its share's backup the node could read back at `time`: possibly none. */
export const BACKUP_READ_BACK_STATEMENT_FORMAT = {
  format: 'quorate-backed-up/2',
  schema: v.strictObject({
    ...renewableEntries,
    /** Absent if no copy was readable. */
    manifest: v.exactOptional(statementHashSchema),
    custodians: statementHashSchema,
    /** `listed` is the hash of the copy's entry in quorate.yaml. A copy from `--to` has none. */
    copies: v.array(v.strictObject({ ...backupCopySchema.entries, listed: v.exactOptional(statementHashSchema) })),
    /** Each custodian's last valid drill in these copies. */
    drills: v.array(v.strictObject({ custodian: plainText(160), time: timestampSchema })),
  }),
} as const;
export type DatedBackupReport = v.InferOutput<typeof BACKUP_READ_BACK_STATEMENT_FORMAT.schema>;
/** The result of a read-back, which gets its sequence when it is published. */
export type BackupReport = Omit<DatedBackupReport, 'sequence'>;

/** States that these custodians decrypted a backup on the node, and that it held the committed share. */
export const TRIAL_RESTORE_STATEMENT_FORMAT = {
  format: 'quorate-trial-restore/1',
  schema: v.strictObject({ ...renewableEntries, manifest: statementHashSchema, custodians: v.array(plainText(160)) }),
} as const;
export type TrialRestoreReport = v.InferOutput<typeof TRIAL_RESTORE_STATEMENT_FORMAT.schema>;

/**
 * States that the node cannot read its share of this epoch, or can again after a restore. The highest `sequence` wins.
 */
export const SHARE_IS_READABLE_STATEMENT_FORMAT = {
  format: 'quorate-readable/1',
  schema: v.strictObject({
    wallet: walletOrNodeNameSchema,
    epoch: epochSchema,
    sequence: epochSchema,
    readable: v.boolean(),
  }),
} as const;

export const SHARE_STATUS_STATEMENT_FORMATS = {
  'staged': SHARE_STAGED_STATEMENT_FORMAT,
  'commit': NEW_SHARES_COMMIT_STATEMENT_FORMAT,
  'abandoned': REFRESH_ABANDONED_STATEMENT_FORMAT,
  'acknowledged': COMMIT_ACKNOWLEDGED_STATEMENT_FORMAT,
  'retired': OLD_SHARES_RETIRED_STATEMENT_FORMAT,
  'confirmed': NEW_SHARES_WORK_STATEMENT_FORMAT,
  'backed-up': SHARE_BACKED_UP_STATEMENT_FORMAT,
  'read-back': BACKUP_READ_BACK_STATEMENT_FORMAT,
  'trial-restore': TRIAL_RESTORE_STATEMENT_FORMAT,
  'readable': SHARE_IS_READABLE_STATEMENT_FORMAT,
  'closed': WALLET_CLOSED_STATEMENT_FORMAT,
};
export type ShareStatusStatementType = keyof typeof SHARE_STATUS_STATEMENT_FORMATS;

/** A signed statement in a KV store. Every store's list converges to the union of all lists. */
export const publishedShareStatusStatementSchema = v.strictObject({
  kind: v.picklist(Object.keys(SHARE_STATUS_STATEMENT_FORMATS) as ShareStatusStatementType[]),
  ...signedNodeStatementSchema.entries,
});
export type PublishedShareStatusStatement = v.InferOutput<typeof publishedShareStatusStatementSchema>;

/** A wallet's pinned settings: its nodes and their keys, and its threshold. */
export interface Wallet extends WalletMembership {
  readonly name: string;
  /** The hashes of the backup copies that quorate.yaml lists, by node, if this machine has that file. */
  readonly listedCopies?: ReadonlyMap<string, readonly string[]>;
  /** The key that owns the funds, in hexadecimal, if it is pinned. */
  readonly publicKey?: string;
  readonly verifier?: { readonly program: string; readonly readsShare: boolean };
}

/** Reports whether the statement's node holds a share of the epoch, and signed with a key that is valid for it. */
export function isSignedByNode(wallet: Wallet, format: string, signed: SignedNodeStatement, epoch: number): boolean {
  if (!getNodeSet(wallet, epoch).nodes.includes(signed.node)) return false;
  return (
    isStatementSignedWithKey(format, signed, wallet.nodes.get(signed.node)) ||
    (wallet.formerKeys ?? []).some(
      ({ node, key, lastEpoch }) =>
        node === signed.node && epoch <= lastEpoch && isStatementSignedWithKey(format, signed, key),
    )
  );
}

/**
 * Returns a hint if `findEpoch` fails only because of a former key's `last-epoch`. That value is too low if the key
 * was replaced while the KV stores were rolled back.
 * @param findEpoch verifies something against a wallet, and returns its epoch, or 0.
 */
export function suggestRaisingLastEpoch(wallet: Wallet, findEpoch: (wallet: Wallet) => number): string | undefined {
  const { formerKeys = [] } = wallet;
  const epoch = findEpoch({ ...wallet, formerKeys: formerKeys.map((one) => ({ ...one, lastEpoch: Infinity })) });
  const nodes = new Set(formerKeys.filter(({ lastEpoch }) => lastEpoch < epoch).map(({ node }) => node));
  if (nodes.size === 0) return undefined;
  return (
    `A former signing key of ${[...nodes].join(' or ')} signed epoch ${epoch}, which is after that key's last-epoch in quorate.yaml. ` +
    `If the other nodes' operators confirm that epoch ${epoch} is from before the key was lost, set last-epoch to ${epoch} on every machine.`
  );
}

export interface ShareEpochState {
  readonly epoch: number;
  /** The nodes that hold the epoch's shares, in alphabetical order. "All nodes" of an epoch means these. */
  readonly members: readonly string[];
  readonly threshold: number;
  /** Whether a resharing has since given new epochs to another set of nodes. */
  readonly hasFormerMembers: boolean;
  /** Whether a member has signed a record that lists other nodes, because it had another quorate.yaml. */
  readonly hasVoteForOtherNodes: boolean;
  readonly staged: ReadonlyMap<string, { readonly header: ShareHeader; readonly envelope: string }>;
  /** The commit records that each node signed, as texts. An honest node signs one. */
  readonly votes: ReadonlyMap<string, ReadonlySet<string>>;
  readonly abandoned: ReadonlySet<string>;
  readonly acknowledged: ReadonlySet<string>;
  readonly retired: ReadonlySet<string>;
  readonly confirmed: ReadonlyMap<string, ShareValidityEvidence>;
  /** The decisions to retire the wallet, by node. */
  readonly closed: ReadonlyMap<string, Decision>;
  readonly backups: ReadonlyMap<string, readonly UndatedBackupReport[]>;
  /** Each node's latest dated backup report. */
  readonly readBacks: ReadonlyMap<string, DatedBackupReport>;
  /** The latest trial restore of each of a node's backups. */
  readonly trials: ReadonlyMap<string, readonly TrialRestoreReport[]>;
  /** Each node's latest report on whether it can read its share. Most nodes never publish one. */
  readonly readable: ReadonlyMap<string, { readonly sequence: number; readonly readable: boolean }>;
  /**
   * The nodes that signed contradictory statements: their key was stolen, or their state or store was rolled back. Such
   * an epoch is never signed. If it was committed before the contradiction was known, it stays committed, because nodes
   * may be using it.
   */
  readonly contradicted: ReadonlySet<string>;
  /** The commit record, if all nodes have signed it. Further statements never undo it. */
  readonly commit?: string;
  /** The committed epoch that this one follows; 0 for a first epoch, and for one without a commit record. */
  readonly previous: number;
  /** The signed statements that make up the staged shares and the commit record. */
  readonly record: readonly PublishedShareStatusStatement[];
}

export interface WalletState {
  readonly epochs: ReadonlyMap<number, ShareEpochState>;
  /** The last epoch with a commit record; 0 when there is none. */
  readonly committed: number;
  /** The number of statements that no pinned node signed, or that belong to another wallet. */
  readonly rejected: number;
}

/**
 * Computes the wallet's state from its statements, in any order. Ignores statements that are malformed or not signed by
 * a pinned node. No single node can make this fail.
 * @throws QuorateError `epoch-conflict` if every node signed two commit records for one epoch.
 */
export function computeWalletState(wallet: Wallet, statements: readonly PublishedShareStatusStatement[]): WalletState {
  const cached = walletStateCache.get(statements);
  if (cached?.wallet === wallet) return cached.view;
  const view = evaluateStatements(wallet, statements);
  walletStateCache.set(statements, { wallet, view });
  return view;
}

/**
 * Caches states by list: a store returns the same list while it is unchanged, and a waiting node evaluates it often.
 */
const walletStateCache = new WeakMap<
  readonly PublishedShareStatusStatement[],
  { readonly wallet: Wallet; readonly view: WalletState }
>();

function evaluateStatements(wallet: Wallet, statements: readonly PublishedShareStatusStatement[]): WalletState {
  const epochs = new Map<number, Draft>();
  let rejected = 0;
  for (const statement of omitSupersededStatements(wallet, statements)) {
    if (!addVerifiedStatement(wallet, statement, epochs)) rejected += 1;
  }
  for (const draft of epochs.values()) finaliseEpoch(wallet, draft);
  const committed = Math.max(
    0,
    ...[...epochs.values()].filter((statement) => statement.commit !== undefined).map((e) => e.epoch),
  );
  return { epochs, committed, rejected };
}

export function isRenewableKind(kind: ShareStatusStatementType): kind is 'read-back' | 'trial-restore' {
  return kind === 'read-back' || kind === 'trial-restore';
}

/** Omits the backup reports and trial restores that their node has since renewed. Keeps unverified statements. */
export function omitSupersededStatements(
  wallet: Wallet,
  statements: readonly PublishedShareStatusStatement[],
): readonly PublishedShareStatusStatement[] {
  const latest = new Map<string, RenewableStatement>();
  const superseded = new Set<PublishedShareStatusStatement>();
  for (const statement of statements) {
    const candidate = readRenewableStatement(wallet, statement);
    if (candidate === undefined) continue;
    const other = latest.get(candidate.subject);
    if (other?.statement === statement) continue;
    const [winner, loser] =
      other === undefined || isLaterStatement(candidate, other) ? [candidate, other] : [other, candidate];
    latest.set(candidate.subject, winner);
    if (loser !== undefined) superseded.add(loser.statement);
  }
  return statements.filter((one) => !superseded.has(one));
}

interface RenewableStatement {
  readonly statement: PublishedShareStatusStatement;
  /** Equal for the statements of which only the latest counts. */
  readonly subject: string;
  readonly sequence: number;
  readonly hasCurrentKey: boolean;
}

function readRenewableStatement(
  wallet: Wallet,
  statement: PublishedShareStatusStatement,
): RenewableStatement | undefined {
  const { kind, node } = statement;
  if (!isRenewableKind(kind)) return undefined;
  if (verifyStatementAndGetShareEpoch(wallet, statement) === undefined) return undefined;
  const statementFormat = SHARE_STATUS_STATEMENT_FORMATS[kind];
  const { epoch, commit, manifest, sequence } = parseSignedNodeStatement<typeof statementFormat.schema>(
    statementFormat,
    statement,
  );
  return {
    statement,
    subject: [kind, node, epoch, commit, kind === 'trial-restore' ? manifest : ''].join(' '),
    sequence,
    hasCurrentKey: isStatementSignedWithKey(statementFormat.format, statement, wallet.nodes.get(node)),
  };
}

/** A replaced key may be stolen, so it never outranks the current one. Equal sequences are ordered by time. */
function isLaterStatement(a: RenewableStatement, b: RenewableStatement): boolean {
  if (a.hasCurrentKey !== b.hasCurrentKey) return a.hasCurrentKey;
  return a.sequence === b.sequence ? a.statement.text > b.statement.text : a.sequence > b.sequence;
}

/** Reports whether every node has acknowledged the commit record. */
export function isAcknowledgedByAllNodes({ members, acknowledged }: ShareEpochState): boolean {
  return members.every((name) => acknowledged.has(name));
}

/** Reports whether a threshold of the committed epoch's nodes has decided to retire the wallet. */
export function isWalletRetired({ epochs, committed }: WalletState): boolean {
  const current = epochs.get(committed);
  return current !== undefined && current.closed.size >= current.threshold;
}

/** Returns true if a node has reported that it cannot read its share of the epoch. */
export function isShareLost({ readable }: ShareEpochState, node: string): boolean {
  return readable.get(node)?.readable === false;
}

/**
 * Reports whether an uncommitted epoch has failed: a node abandoned it or signed contradictory statements, or a
 * resharing has replaced its nodes, one of which may never answer again. A node signs one record per epoch, so a record
 * for other nodes fails the epoch too.
 */
export function hasRefreshFailed(epoch: ShareEpochState): boolean {
  const { commit, abandoned, contradicted, hasFormerMembers, hasVoteForOtherNodes } = epoch;
  return (
    commit === undefined && (abandoned.size > 0 || contradicted.size > 0 || hasFormerMembers || hasVoteForOtherNodes)
  );
}

/** Serialises the header fields that all shares of one epoch have in common, for comparison. */
export function serialiseCommonShareFields({
  previous,
  scheme,
  threshold,
  commitment,
  run,
  from,
  chainCode,
  versions,
}: Omit<ShareHeader, 'hash'>): string {
  return JSON.stringify([previous, scheme, threshold, commitment, run, from, chainCode, versions]);
}

export function createEmptyShareEpochState(wallet: Wallet, epoch: number): ShareEpochState {
  return newDraft(wallet, epoch);
}

/**
 * Builds the commit record to sign, once every node has staged a share.
 * @returns undefined while a node's share is missing.
 * @throws QuorateError `epoch-conflict` if the shares differ in previous epoch, scheme, threshold, commitment or run,
 * if two have the same index, or if a node contradicted itself.
 */
export function buildShareCommitRecord(
  wallet: Wallet,
  epochState: ShareEpochState,
): v.InferOutput<typeof NEW_SHARES_COMMIT_STATEMENT_FORMAT.schema> | undefined {
  const staged = epochState.members.map((node) => ({ node, found: epochState.staged.get(node) }));
  const [first] = staged;
  const [contradictingNode] = epochState.contradicted;
  if (epochState.commit === undefined && contradictingNode !== undefined) {
    throw epochConflictError(
      wallet,
      epochState.epoch,
      `${contradictingNode} has signed two conflicting statements for this key share epoch`,
    );
  }
  if (first?.found === undefined) return undefined;
  const indices = new Set<ShareHeader['index']>();
  const envelopes: { node: string; envelope: string }[] = [];
  for (const { node, found } of staged) {
    if (found === undefined) return undefined;
    if (found.header.from !== first.found.header.from) {
      const hint =
        'The key shares in use are unchanged. On every node, choose the same earlier epoch (version of the key shares), with quorate shares revert or quorate shares restore --go-back.';
      throw epochConflictError(
        wallet,
        epochState.epoch,
        `${node} and ${first.node} did not revert to the same key share epoch`,
        hint,
      );
    }
    if (found.header.threshold !== epochState.threshold) {
      throw epochConflictError(
        wallet,
        epochState.epoch,
        `${node} stored a share with threshold ${found.header.threshold}, but the wallet's threshold is ${epochState.threshold}`,
        'The key shares in use are unchanged. Set the same, correct threshold on every machine. If the share has the wrong threshold, run the MPC protocol again on all nodes, and store the result with quorate shares put without --epoch.',
      );
    }
    if (serialiseCommonShareFields(found.header) !== serialiseCommonShareFields(first.found.header)) {
      const difference = found.header.run === first.found.header.run ? 'sets' : 'runs';
      throw epochConflictError(
        wallet,
        epochState.epoch,
        `${node} and ${first.node} stored new shares from different ${difference}`,
      );
    }
    if (indices.has(found.header.index))
      throw epochConflictError(wallet, epochState.epoch, 'two nodes stored new shares with the same index');
    indices.add(found.header.index);
    envelopes.push({ node, envelope: found.envelope });
  }
  return { wallet: wallet.name, epoch: epochState.epoch, previous: first.found.header.previous, staged: envelopes };
}

interface Staged {
  readonly header: ShareHeader;
  readonly envelope: string;
}

interface Draft extends ShareEpochState {
  readonly staged: Map<string, Staged>;
  readonly votes: Map<string, Set<string>>;
  readonly abandoned: Set<string>;
  readonly acknowledged: Set<string>;
  readonly retired: Set<string>;
  readonly contradicted: Set<string>;
  readonly confirmed: Map<string, ShareValidityEvidence>;
  readonly closed: Map<string, Decision>;
  readonly backups: Map<string, UndatedBackupReport[]>;
  readonly readBacks: Map<string, DatedBackupReport>;
  readonly trials: Map<string, TrialRestoreReport[]>;
  readonly readable: Map<string, { sequence: number; readable: boolean }>;
  readonly record: PublishedShareStatusStatement[];
  /** Statements that count only if they refer to the epoch's commit record. */
  readonly pending: { readonly commit: string; readonly apply: () => void }[];
  /** All staged statements, by node and text. */
  readonly stagings: Map<string, Map<string, Staged>>;
  commit?: string;
  previous: number;
  threshold: number;
  hasVoteForOtherNodes: boolean;
}

function newDraft(wallet: Wallet, epoch: number): Draft {
  const { nodes, threshold } = getNodeSet(wallet, epoch);
  return {
    epoch,
    members: nodes,
    threshold,
    hasFormerMembers: epoch < getLatestNodeSet(wallet).firstEpoch,
    hasVoteForOtherNodes: false,
    closed: new Map(),
    previous: 0,
    staged: new Map(),
    votes: new Map(),
    abandoned: new Set(),
    acknowledged: new Set(),
    retired: new Set(),
    contradicted: new Set(),
    stagings: new Map(),
    confirmed: new Map(),
    backups: new Map(),
    readBacks: new Map(),
    trials: new Map(),
    readable: new Map(),
    record: [],
    pending: [],
  };
}

/** Returns a statement's epoch, or undefined if it is malformed or not signed by a pinned node of the wallet. */
export function verifyStatementAndGetShareEpoch(
  wallet: Wallet,
  statement: PublishedShareStatusStatement,
): number | undefined {
  const subject = readSubject(statement);
  if (subject?.wallet !== wallet.name || (subject.node ?? statement.node) !== statement.node) return undefined;
  return isSignedByNode(wallet, SHARE_STATUS_STATEMENT_FORMATS[statement.kind].format, statement, subject.epoch)
    ? subject.epoch
    : undefined;
}

function addVerifiedStatement(
  wallet: Wallet,
  statement: PublishedShareStatusStatement,
  epochs: Map<number, Draft>,
): boolean {
  const epoch = verifyStatementAndGetShareEpoch(wallet, statement);
  if (epoch === undefined) return false;
  const draft = epochs.get(epoch) ?? newDraft(wallet, epoch);
  epochs.set(epoch, draft);
  applyStatement(statement, draft);
  if (statement.kind === 'staged' || statement.kind === 'commit') draft.record.push(statement);
  return true;
}

/** Returns a statement's wallet and epoch, or undefined if it is malformed, which must not block other nodes. */
function readSubject(
  published: PublishedShareStatusStatement,
): { wallet: string; epoch: number; node?: string } | undefined {
  try {
    const statement = parseSignedNodeStatement<
      (typeof SHARE_STATUS_STATEMENT_FORMATS)[ShareStatusStatementType]['schema']
    >(SHARE_STATUS_STATEMENT_FORMATS[published.kind], published);
    return 'header' in statement ? statement.header : statement;
  } catch (error) {
    if (isQuorateError(error, 'statement-invalid')) return undefined;
    throw error;
  }
}

function applyStatement(statement: PublishedShareStatusStatement, draft: Draft): void {
  const { node, text } = statement;
  switch (statement.kind) {
    case 'staged': {
      const nodeStagings = draft.stagings.get(node) ?? new Map<string, Staged>();
      draft.stagings.set(
        node,
        nodeStagings.set(text, parseSignedNodeStatement(SHARE_STAGED_STATEMENT_FORMAT, statement)),
      );
      return;
    }
    case 'commit':
      draft.votes.set(node, (draft.votes.get(node) ?? new Set()).add(text));
      return;
    case 'acknowledged':
      draft.pending.push({
        commit: parseSignedNodeStatement(COMMIT_ACKNOWLEDGED_STATEMENT_FORMAT, statement).commit,
        apply: () => draft.acknowledged.add(node),
      });
      return;
    case 'confirmed': {
      const { commit, evidence } = parseSignedNodeStatement(NEW_SHARES_WORK_STATEMENT_FORMAT, statement);
      const apply = (): void => {
        // Actual evidence takes precedence over a manual decision, in any order of the statements.
        if (evidence.type !== 'decision' || !draft.confirmed.has(node)) draft.confirmed.set(node, evidence);
      };
      draft.pending.push({ commit, apply });
      return;
    }
    case 'closed': {
      const { commit, by, reason, time } = parseSignedNodeStatement(WALLET_CLOSED_STATEMENT_FORMAT, statement);
      draft.pending.push({ commit, apply: () => draft.closed.set(node, { by, reason, time }) });
      return;
    }
    case 'backed-up': {
      const report = parseSignedNodeStatement(SHARE_BACKED_UP_STATEMENT_FORMAT, statement);
      const apply = (): unknown => draft.backups.set(node, [...(draft.backups.get(node) ?? []), report]);
      draft.pending.push({ commit: report.commit, apply });
      return;
    }
    case 'read-back': {
      const report = parseSignedNodeStatement(BACKUP_READ_BACK_STATEMENT_FORMAT, statement);
      draft.pending.push({ commit: report.commit, apply: () => draft.readBacks.set(node, report) });
      return;
    }
    case 'trial-restore': {
      const report = parseSignedNodeStatement(TRIAL_RESTORE_STATEMENT_FORMAT, statement);
      const apply = (): unknown => draft.trials.set(node, [...(draft.trials.get(node) ?? []), report]);
      draft.pending.push({ commit: report.commit, apply });
      return;
    }
    case 'readable': {
      const { sequence, readable } = parseSignedNodeStatement(SHARE_IS_READABLE_STATEMENT_FORMAT, statement);
      const lastSequence = draft.readable.get(node)?.sequence ?? 0;
      // After a store rollback, a node can reuse a sequence number. The loss report then wins.
      if (sequence > lastSequence || (sequence === lastSequence && !readable))
        draft.readable.set(node, { sequence, readable });
      return;
    }
    case 'abandoned':
    case 'retired':
      draft[statement.kind].add(node);
  }
}

function finaliseEpoch(wallet: Wallet, draft: Draft): void {
  const nodes = draft.members;
  const votes = new Map(draft.record.flatMap((one) => (one.kind === 'commit' ? [[one.text, one]] : [])));
  const votesForMembers = [...votes.values()].filter(
    (one) =>
      parseSignedNodeStatement(NEW_SHARES_COMMIT_STATEMENT_FORMAT, one)
        .staged.map(({ node }) => node)
        .join() === nodes.join(),
  );
  // Without a resharing, a record that lists other nodes belongs to another wallet with the same name.
  draft.hasVoteForOtherNodes = wallet.nodeSets !== undefined && votesForMembers.length < votes.size;
  const unanimousVotes = votesForMembers.filter(({ text }) =>
    nodes.every((node) => draft.votes.get(node)?.has(text) === true),
  );
  if (unanimousVotes.length > 1) {
    throw epochConflictError(
      wallet,
      draft.epoch,
      'every MPC node has approved two different sets of shares for this key share epoch',
      'Do not start the MPC nodes: either all their state files were rolled back, or all their signing keys were stolen.',
    );
  }
  const [vote] = unanimousVotes;
  const record = vote && parseSignedNodeStatement(NEW_SHARES_COMMIT_STATEMENT_FORMAT, vote);
  if (vote !== undefined) {
    draft.commit = vote.text;
    draft.previous = record?.previous ?? 0;
    const hash = sha256OfText(vote.text);
    for (const { commit, apply } of draft.pending) if (commit === hash) apply();
  }
  const committedEnvelopes = new Map(record?.staged.map(({ node, envelope }) => [node, envelope]));
  const undisputed = [...draft.stagings.values()].flatMap((stagings) =>
    stagings.size === 1 ? [...stagings.values()] : [],
  );
  for (const [node, stagings] of draft.stagings) {
    const candidates = [...stagings.values()];
    const committed = candidates.filter(({ envelope }) => envelope === committedEnvelopes.get(node));
    // A stolen key can claim another header for the committed envelope. That must not block a restore or a joining node.
    const fitting =
      committed.length > 1 ? committed.find(({ header }) => fitsOtherShares(header, undisputed)) : undefined;
    const staged = fitting ?? committed[0] ?? candidates[0];
    if (staged !== undefined) draft.staged.set(node, staged);
  }
  // Nodes with the old quorate.yaml may have committed shares of the old threshold under the new set's number.
  const [threshold, ...others] = new Set(nodes.map((node) => draft.staged.get(node)?.header.threshold));
  if (wallet.nodeSets !== undefined && vote !== undefined && others.length === 0)
    draft.threshold = threshold ?? draft.threshold;
  for (const node of nodes) {
    const hasSignedSeveral = [draft.stagings, draft.votes].some((signed) => (signed.get(node)?.size ?? 0) > 1);
    if (hasSignedSeveral || (draft.abandoned.has(node) && draft.votes.has(node))) draft.contradicted.add(node);
  }
}

function fitsOtherShares(header: ShareHeader, others: readonly Staged[]): boolean {
  const fields = serialiseCommonShareFields(header);
  return others.every((one) => serialiseCommonShareFields(one.header) === fields && one.header.index !== header.index);
}

function epochConflictError(
  wallet: Wallet,
  epoch: number,
  message: string,
  hint = 'The key shares in use are unchanged. Run the MPC protocol again on all nodes, and store the result with quorate shares put without --epoch, which abandons this attempt. ' +
    `To abandon it without new shares, run quorate shares refresh ${wallet.name} --node NODE --abandon ${epoch}.`,
): QuorateError {
  return new QuorateError('epoch-conflict', `${wallet.name}, epoch ${epoch}: ${message}`, { hint });
}
