import * as v from 'valibot';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { hashEpochStatementText, shareHeaderSchema, type ShareHeader, curvePointSchema } from './envelope.ts';
import type { PinnedSigningKey } from './signing.ts';
import {
  epochSchema,
  statementHashSchema,
  isStatementSignedWithKey,
  walletOrNodeNameSchema,
  parseSignedNodeStatement,
  type SignedNodeStatement,
  signedNodeStatementSchema,
} from './signed-node-statement.ts';

/** "My share of this epoch is stored under this hash, and I can read it." */
export const SHARE_STAGED_STATEMENT_FORMAT = {
  format: 'quorate-staged/1',
  schema: v.strictObject({ header: shareHeaderSchema, envelope: statementHashSchema }),
} as const;

/**
 * The commit record of an epoch: all nodes sign this same text. It exists, and decides, once every node has: a node
 * that signed it for an epoch signs nothing else for that epoch, and a node that abandoned the epoch never signs it.
 */
export const EPOCH_COMMIT_STATEMENT_FORMAT = {
  format: 'quorate-commit/1',
  schema: v.strictObject({
    wallet: walletOrNodeNameSchema,
    epoch: epochSchema,
    previous: v.pipe(v.number(), v.integer(), v.minValue(0)),
    /** The hashes of all staged envelopes, by node in alphabetical order. */
    staged: v.array(v.strictObject({ node: walletOrNodeNameSchema, envelope: statementHashSchema })),
  }),
} as const;

/** "I have not signed the commit record of this epoch, and never will." */
export const EPOCH_ABANDONED_STATEMENT_FORMAT = {
  format: 'quorate-abandoned/1',
  schema: v.strictObject({ wallet: walletOrNodeNameSchema, epoch: epochSchema }),
} as const;

/** "I hold the commit record of this epoch, and a share of it that I can read." */
export const EPOCH_ACKNOWLEDGED_STATEMENT_FORMAT = {
  format: 'quorate-acknowledged/1',
  schema: v.strictObject({ wallet: walletOrNodeNameSchema, epoch: epochSchema, commit: statementHashSchema }),
} as const;

/** "I have destroyed my private keys of this epoch and of all earlier ones." */
export const EPOCH_RETIRED_STATEMENT_FORMAT = {
  format: 'quorate-retired/1',
  schema: v.strictObject({ wallet: walletOrNodeNameSchema, epoch: epochSchema }),
} as const;

const plainText = (length: number): v.GenericSchema<string> =>
  v.pipe(v.string(), v.minLength(1), v.maxLength(length), v.regex(/^[^\p{C}\u2028\u2029]*$/u));
export const manualConfirmationSchema = v.strictObject({
  type: v.literal('decision'),
  by: plainText(80),
  reason: plainText(400),
  time: v.pipe(v.string(), v.isoTimestamp()),
});

/** The reason to believe that an epoch's shares belong together, and to the wallet's key. */
const evidenceSchema = v.variant('type', [
  v.strictObject({ type: v.literal('commitment') }),
  v.strictObject({ type: v.literal('verifier') }),
  v.strictObject({
    type: v.literal('signature'),
    algorithm: v.picklist(['ed25519', 'ecdsa', 'bip340']),
    signature: curvePointSchema,
  }),
  manualConfirmationSchema,
]);
export type RefreshConfirmationEvidence = v.InferOutput<typeof evidenceSchema>;

/** "I have this evidence, all backups are reported, and I have read my share again since." */
export const EPOCH_CONFIRMED_STATEMENT_FORMAT = {
  format: 'quorate-confirmed/1',
  schema: v.strictObject({
    wallet: walletOrNodeNameSchema,
    epoch: epochSchema,
    commit: statementHashSchema,
    evidence: evidenceSchema,
  }),
} as const;

/** "I have read these copies of the backup of my share back." */
export const SHARE_BACKED_UP_STATEMENT_FORMAT = {
  format: 'quorate-backed-up/1',
  schema: v.strictObject({
    wallet: walletOrNodeNameSchema,
    epoch: epochSchema,
    commit: statementHashSchema,
    manifest: statementHashSchema,
    /** The hash of the threshold and the custodians, so that a changed list is noticed. */
    custodians: statementHashSchema,
    copies: v.array(v.strictObject({ offDisk: v.boolean(), region: v.exactOptional(plainText(64)) })),
  }),
} as const;
export type BackupReport = v.InferOutput<typeof SHARE_BACKED_UP_STATEMENT_FORMAT.schema>;

/** "I cannot read my share of this epoch", or, after a restore, "I can again". The highest `sequence` counts. */
export const SHARE_READABILITY_STATEMENT_FORMAT = {
  format: 'quorate-readable/1',
  schema: v.strictObject({
    wallet: walletOrNodeNameSchema,
    epoch: epochSchema,
    sequence: epochSchema,
    readable: v.boolean(),
  }),
} as const;

export const EPOCH_STATEMENT_FORMATS = {
  'staged': SHARE_STAGED_STATEMENT_FORMAT,
  'commit': EPOCH_COMMIT_STATEMENT_FORMAT,
  'abandoned': EPOCH_ABANDONED_STATEMENT_FORMAT,
  'acknowledged': EPOCH_ACKNOWLEDGED_STATEMENT_FORMAT,
  'retired': EPOCH_RETIRED_STATEMENT_FORMAT,
  'confirmed': EPOCH_CONFIRMED_STATEMENT_FORMAT,
  'backed-up': SHARE_BACKED_UP_STATEMENT_FORMAT,
  'readable': SHARE_READABILITY_STATEMENT_FORMAT,
};
export type EpochStatementType = keyof typeof EPOCH_STATEMENT_FORMATS;

/** A signed statement as the stores hold it; every store's list grows towards the union of all. */
export const publishedEpochStatementSchema = v.strictObject({
  kind: v.picklist(Object.keys(EPOCH_STATEMENT_FORMATS) as EpochStatementType[]),
  ...signedNodeStatementSchema.entries,
});
export type PublishedEpochStatement = v.InferOutput<typeof publishedEpochStatementSchema>;

/** The wallet as it is pinned: who its nodes are, and the threshold of its scheme. */
export interface Wallet {
  readonly name: string;
  readonly threshold: number;
  /** The nodes' signing keys, by name. */
  readonly nodes: ReadonlyMap<string, PinnedSigningKey>;
  readonly formerKeys?: readonly FormerSigningKey[];
  /** The nodes that must have a backup, each with the hash of its custodians where this machine knows them. */
  readonly backups?: ReadonlyMap<string, string | undefined>;
  /** The key that owns the funds, in hexadecimal, where it is pinned. */
  readonly publicKey?: string;
  readonly verifier?: { readonly program: string; readonly readsShare: boolean };
}

/** A signing key that was replaced. It counts for statements about epochs up to its last one. */
export interface FormerSigningKey {
  readonly node: string;
  readonly key: PinnedSigningKey;
  readonly lastEpoch: number;
}

/** Whether the statement's node signed it, with a key that counts for the epoch. */
export function isSignedByNode(wallet: Wallet, format: string, signed: SignedNodeStatement, epoch: number): boolean {
  if (!wallet.nodes.has(signed.node)) return false;
  return (
    isStatementSignedWithKey(format, signed, wallet.nodes.get(signed.node)) ||
    (wallet.formerKeys ?? []).some(
      ({ node, key, lastEpoch }) =>
        node === signed.node && epoch <= lastEpoch && isStatementSignedWithKey(format, signed, key),
    )
  );
}

export interface ShareEpochState {
  readonly epoch: number;
  readonly staged: ReadonlyMap<string, { readonly header: ShareHeader; readonly envelope: string }>;
  /** The commit records that each node signed, as texts. An honest node signs one. */
  readonly votes: ReadonlyMap<string, ReadonlySet<string>>;
  readonly abandoned: ReadonlySet<string>;
  readonly acknowledged: ReadonlySet<string>;
  readonly retired: ReadonlySet<string>;
  readonly confirmed: ReadonlyMap<string, RefreshConfirmationEvidence>;
  readonly backups: ReadonlyMap<string, readonly BackupReport[]>;
  /** Each node's last report on whether it can read its share; most nodes never need to make one. */
  readonly readable: ReadonlyMap<string, { readonly sequence: number; readonly readable: boolean }>;
  /**
   * Who signed what excludes what they also signed: their key is stolen, or their state or store was rolled back. Such an
   * epoch is never signed; the record of one that was committed before anybody knew holds, because nodes may run on it.
   */
  readonly contradicted: ReadonlySet<string>;
  /** The commit record that all nodes signed, where it exists. More statements never undo it. */
  readonly commit?: string;
  /** The committed epoch that this one follows; 0 for a first epoch, and for one without a commit record. */
  readonly previous: number;
  /** The signed statements that make up the staged shares and the commit record. */
  readonly record: readonly PublishedEpochStatement[];
}

export interface WalletState {
  readonly epochs: ReadonlyMap<number, ShareEpochState>;
  /** The last epoch with a commit record; 0 when there is none. */
  readonly committed: number;
  /** How many statements were signed by nobody who is pinned, or are of another wallet. */
  readonly rejected: number;
}

/**
 * What the statements say together, in whatever order they are. What nobody pinned has signed counts for nothing, and so
 * does what makes no sense. No single node can make this fail.
 * @throws QuorateError `epoch-conflict` when every node signed two commit records of one epoch.
 */
export function computeWalletState(wallet: Wallet, statements: readonly PublishedEpochStatement[]): WalletState {
  const known = views.get(statements);
  if (known?.wallet === wallet) return known.view;
  const view = evaluate(wallet, statements);
  views.set(statements, { wallet, view });
  return view;
}

/** A store returns the same list while nothing changes, and a waiting node evaluates it at every step. */
const views = new WeakMap<
  readonly PublishedEpochStatement[],
  { readonly wallet: Wallet; readonly view: WalletState }
>();

function evaluate(wallet: Wallet, statements: readonly PublishedEpochStatement[]): WalletState {
  const epochs = new Map<number, Draft>();
  let rejected = 0;
  for (const one of statements) {
    if (!accept(wallet, one, epochs)) rejected += 1;
  }
  for (const draft of epochs.values()) finaliseEpoch(wallet, draft);
  const committed = Math.max(0, ...[...epochs.values()].filter((one) => one.commit !== undefined).map((e) => e.epoch));
  return { epochs, committed, rejected };
}

/** Whether every node holds the commit record. */
export function isAcknowledgedByAllNodes(wallet: Wallet, epoch: ShareEpochState): boolean {
  return [...wallet.nodes.keys()].every((name) => epoch.acknowledged.has(name));
}

/** Whether a node has reported that it cannot read its share of the epoch. */
export function isShareLost({ readable }: ShareEpochState, node: string): boolean {
  return readable.get(node)?.readable === false;
}

/** Whether no honest node signs the epoch's commit record any more: a node abandoned it, or contradicted itself. */
export function isRefreshAbandonedOrContradicted({ commit, abandoned, contradicted }: ShareEpochState): boolean {
  return commit === undefined && (abandoned.size > 0 || contradicted.size > 0);
}

/** The values that all shares of one epoch have in common, as a text that can be compared. */
export function serialiseCommonShareFields({
  previous,
  scheme,
  threshold,
  commitment,
  run,
  from,
}: Omit<ShareHeader, 'hash'>): string {
  return JSON.stringify([previous, scheme, threshold, commitment, run, from]);
}

export function createEmptyShareEpochState(epoch: number): ShareEpochState {
  return newDraft(epoch);
}

/**
 * The commit record that is to be signed, once every node has staged.
 * @returns undefined while a node is missing.
 * @throws QuorateError `epoch-conflict` when the nodes' shares are not of one set: other previous epoch, scheme,
 * threshold, commitment or run, or one index twice; when a node contradicted itself.
 */
export function buildCommitRecord(
  wallet: Wallet,
  view: ShareEpochState,
): v.InferOutput<typeof EPOCH_COMMIT_STATEMENT_FORMAT.schema> | undefined {
  const names = [...wallet.nodes.keys()].sort();
  const staged = names.map((node) => ({ node, found: view.staged.get(node) }));
  const [first] = staged;
  const [liar] = view.contradicted;
  if (view.commit === undefined && liar !== undefined) {
    throw epochConflictError(
      wallet,
      view.epoch,
      `${liar} has signed two contradictory statements about this key share epoch`,
    );
  }
  if (first?.found === undefined) return undefined;
  const indices = new Set<ShareHeader['index']>();
  const envelopes: { node: string; envelope: string }[] = [];
  for (const { node, found } of staged) {
    if (found === undefined) return undefined;
    if (found.header.from !== first.found.header.from) {
      const hint =
        'Nothing was committed. Run quorate shares revert or quorate shares restore --go-back with the same epoch on every node.';
      throw epochConflictError(
        wallet,
        view.epoch,
        `${node} and ${first.node} did not revert to the same key share epoch`,
        hint,
      );
    }
    if (
      serialiseCommonShareFields(found.header) !== serialiseCommonShareFields(first.found.header) ||
      found.header.threshold !== wallet.threshold
    ) {
      const what = found.header.run === first.found.header.run ? 'sets' : 'runs';
      throw epochConflictError(wallet, view.epoch, `${node} and ${first.node} staged shares from different ${what}`);
    }
    if (indices.has(found.header.index))
      throw epochConflictError(wallet, view.epoch, `two nodes staged shares with the same index`);
    indices.add(found.header.index);
    envelopes.push({ node, envelope: found.envelope });
  }
  return { wallet: wallet.name, epoch: view.epoch, previous: first.found.header.previous, staged: envelopes };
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
  readonly confirmed: Map<string, RefreshConfirmationEvidence>;
  readonly backups: Map<string, BackupReport[]>;
  readonly readable: Map<string, { sequence: number; readable: boolean }>;
  readonly record: PublishedEpochStatement[];
  /** Statements that count only if they name the epoch's commit record. */
  readonly pending: { readonly commit: string; readonly apply: () => void }[];
  /** All that a node staged, by text. */
  readonly stagings: Map<string, Map<string, Staged>>;
  commit?: string;
  previous: number;
}

function newDraft(epoch: number): Draft {
  return {
    epoch,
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
    readable: new Map(),
    record: [],
    pending: [],
  };
}

/** The epoch that a statement is about; undefined where no pinned node of the wallet signed it, or it makes no sense. */
export function getVerifiedStatementEpoch(wallet: Wallet, one: PublishedEpochStatement): number | undefined {
  const subject = readSubject(one);
  if (subject?.wallet !== wallet.name || (subject.node ?? one.node) !== one.node) return undefined;
  return isSignedByNode(wallet, EPOCH_STATEMENT_FORMATS[one.kind].format, one, subject.epoch)
    ? subject.epoch
    : undefined;
}

function accept(wallet: Wallet, one: PublishedEpochStatement, epochs: Map<number, Draft>): boolean {
  const epoch = getVerifiedStatementEpoch(wallet, one);
  if (epoch === undefined) return false;
  const draft = epochs.get(epoch) ?? newDraft(epoch);
  epochs.set(epoch, draft);
  applyStatement(one, draft);
  if (one.kind === 'staged' || one.kind === 'commit') draft.record.push(one);
  return true;
}

/** The wallet and the epoch that a statement is about; undefined for nonsense, which must not stop other nodes. */
function readSubject(one: PublishedEpochStatement): { wallet: string; epoch: number; node?: string } | undefined {
  try {
    const statement = parseSignedNodeStatement<(typeof EPOCH_STATEMENT_FORMATS)[EpochStatementType]['schema']>(
      EPOCH_STATEMENT_FORMATS[one.kind],
      one,
    );
    return 'header' in statement ? statement.header : statement;
  } catch (error) {
    if (isQuorateError(error, 'statement-invalid')) return undefined;
    throw error;
  }
}

function applyStatement(one: PublishedEpochStatement, draft: Draft): void {
  const { node, text } = one;
  switch (one.kind) {
    case 'staged': {
      const own = draft.stagings.get(node) ?? new Map<string, Staged>();
      draft.stagings.set(node, own.set(text, parseSignedNodeStatement(SHARE_STAGED_STATEMENT_FORMAT, one)));
      return;
    }
    case 'commit':
      draft.votes.set(node, (draft.votes.get(node) ?? new Set()).add(text));
      return;
    case 'acknowledged':
      draft.pending.push({
        commit: parseSignedNodeStatement(EPOCH_ACKNOWLEDGED_STATEMENT_FORMAT, one).commit,
        apply: () => draft.acknowledged.add(node),
      });
      return;
    case 'confirmed': {
      const { commit, evidence } = parseSignedNodeStatement(EPOCH_CONFIRMED_STATEMENT_FORMAT, one);
      const apply = (): void => {
        // Evidence that comes later takes the place of a decision, in any order of the statements.
        if (evidence.type !== 'decision' || !draft.confirmed.has(node)) draft.confirmed.set(node, evidence);
      };
      draft.pending.push({ commit, apply });
      return;
    }
    case 'backed-up': {
      const report = parseSignedNodeStatement(SHARE_BACKED_UP_STATEMENT_FORMAT, one);
      const apply = (): unknown => draft.backups.set(node, [...(draft.backups.get(node) ?? []), report]);
      draft.pending.push({ commit: report.commit, apply });
      return;
    }
    case 'readable': {
      const { sequence, readable } = parseSignedNodeStatement(SHARE_READABILITY_STATEMENT_FORMAT, one);
      const last = draft.readable.get(node)?.sequence ?? 0;
      // A store that was rolled back can make a node use a number twice: then the loss counts.
      if (sequence > last || (sequence === last && !readable)) draft.readable.set(node, { sequence, readable });
      return;
    }
    case 'abandoned':
    case 'retired':
      draft[one.kind].add(node);
  }
}

function finaliseEpoch(wallet: Wallet, draft: Draft): void {
  const nodes = [...wallet.nodes.keys()].sort();
  const votes = new Map(draft.record.flatMap((one) => (one.kind === 'commit' ? [[one.text, one]] : [])));
  const decided = [...votes.values()].filter((one) => {
    if (!nodes.every((node) => draft.votes.get(node)?.has(one.text) === true)) return false;
    // A record that names other nodes is of another wallet with the same name.
    return (
      parseSignedNodeStatement(EPOCH_COMMIT_STATEMENT_FORMAT, one)
        .staged.map(({ node }) => node)
        .join() === nodes.join()
    );
  });
  if (decided.length > 1) {
    throw epochConflictError(
      wallet,
      draft.epoch,
      'every MPC node has signed two different commit records for this key share epoch',
      'Do not start the MPC nodes: either all their state files were rolled back, or all their signing keys were stolen.',
    );
  }
  const [vote] = decided;
  const record = vote && parseSignedNodeStatement(EPOCH_COMMIT_STATEMENT_FORMAT, vote);
  if (vote !== undefined) {
    draft.commit = vote.text;
    draft.previous = record?.previous ?? 0;
    const hash = hashEpochStatementText(vote.text);
    for (const { commit, apply } of draft.pending) if (commit === hash) apply();
  }
  const named = new Map(record?.staged.map(({ node, envelope }) => [node, envelope]));
  for (const [node, stagings] of draft.stagings) {
    const all = [...stagings.values()];
    const staged = all.find(({ envelope }) => envelope === named.get(node)) ?? all[0];
    if (staged !== undefined) draft.staged.set(node, staged);
  }
  for (const node of nodes) {
    const several = [draft.stagings, draft.votes].some((signed) => (signed.get(node)?.size ?? 0) > 1);
    if (several || (draft.abandoned.has(node) && draft.votes.has(node))) draft.contradicted.add(node);
  }
}

function epochConflictError(
  wallet: Wallet,
  epoch: number,
  what: string,
  hint = 'Nothing was committed. Run the MPC protocol again on all nodes: quorate shares put without --epoch abandons this ' +
    `epoch, and so does quorate shares refresh ${wallet.name} --node NODE --abandon ${epoch}.`,
): QuorateError {
  return new QuorateError('epoch-conflict', `${wallet.name}, epoch ${epoch}: ${what}`, { hint });
}
