import { omitUndefined } from '../../core/omit-undefined.ts';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { formatCount } from '../../core/text-layout.ts';
import { listCurrentBackups, listNodesWithoutBackup } from './share-retirement-checks.ts';
import { sha256OfText, type ShareHeader, SHARE_ENVELOPE_FORMAT } from './envelope.ts';
import {
  EPOCH_COMMIT_STATEMENT_FORMAT,
  buildCommitRecord,
  type ShareEpochState,
  hasRefreshFailed,
  isShareLost,
  isSignedByNode,
  type PublishedEpochStatement,
  computeWalletState,
  type Wallet,
  type WalletState,
} from './share-version-state.ts';
import { mergeSignedStatements, countMissingSignedStatements } from './merge-signed-statements.ts';
import { isApprovedShare } from './stored-share.ts';
import { parseNodeStatement, type SignedNodeStatement } from './signed-node-statement.ts';
import { findKvStoreAnomalies, selectSignedStatementsToCopy } from './sync-signed-statements.ts';
import { listWalletStatusWarnings, listKvStoreAnomalyWarnings } from './status.ts';
import { isSamePublicKey } from './wallet-public-key-check.ts';

/** The contents of one KV store. A field holds the error if it could not be read. */
export interface MpcNodeKvStoreContents {
  readonly node: string;
  readonly statements: readonly PublishedEpochStatement[] | QuorateError;
  /** Operators usually cannot read these, and do not need to. */
  readonly envelopes: readonly SignedNodeStatement[] | QuorateError;
}

/** The result of one check. `open` is not an error: the item is pending, unreadable or cannot be verified. */
export interface WalletFinding {
  readonly verdict: 'good' | 'open' | 'wrong' | 'unreachable';
  readonly node?: string;
  readonly epoch?: number;
  readonly text: string;
}

/**
 * Verifies an epoch's public commitment.
 * @returns the wallet's public key, if known, and which program checked it.
 * @throws QuorateError `commitment-mismatch`.
 */
export type CommitmentChecker = (
  headers: readonly ShareHeader[],
) => Promise<{ readonly publicKey?: string; readonly by: 'quorate' | 'verifier' | 'nobody' }>;

/**
 * Checks the contents of all KV stores without decrypting, and collects all problems instead of stopping at the first.
 */
export async function verifyWallet(
  wallet: Wallet,
  stores: readonly MpcNodeKvStoreContents[],
  checkPublic: CommitmentChecker,
): Promise<readonly WalletFinding[]> {
  const findings: WalletFinding[] = [];
  const lists = new Map<string, readonly PublishedEpochStatement[]>();
  for (const { node, statements } of stores) {
    if (statements instanceof QuorateError) {
      // Corrupt data is a failed check, unlike an unreachable server.
      const verdict = statements.code === 'statement-invalid' ? 'wrong' : 'unreachable';
      findings.push({ verdict, node, text: `cannot read its KV store: ${statements.message}` });
    } else lists.set(node, statements);
  }
  const all = mergeSignedStatements(wallet, ...lists.values());
  const view = runCheck(findings, () => computeWalletState(wallet, all));
  if (view === undefined) return findings;
  findings.push(...storeFindings(wallet, lists, all));
  const epochs = listRelevantEpochs(view);
  for (const epoch of view.epochs.values()) {
    if (epochs.includes(epoch) || epoch.epoch > view.committed) findings.push(...listContradictionFindings(epoch));
  }
  if (view.committed === 0) findings.push({ verdict: 'open', text: 'no epoch is committed' });
  const keys = new Map<number, string>();
  for (const epoch of epochs) {
    findings.push(...epochFindings(wallet, view, epoch));
    const headers = [...epoch.staged.values()].map(({ header }) => header);
    const key = await checkEpochCommitment(findings, epoch, headers, checkPublic);
    if (key !== undefined) keys.set(epoch.epoch, key);
    const named = headers[0]?.commitment[0];
    if (named !== undefined && !isSamePublicKey(named, wallet.publicKey ?? named)) {
      findings.push({
        verdict: 'wrong',
        epoch: epoch.epoch,
        text: "the shares' public key does not match the one in quorate.yaml",
      });
    }
  }
  if (new Set(keys.values()).size > 1) {
    findings.push({
      verdict: 'wrong',
      text: `key share epochs ${[...keys.keys()].join(' and ')} have different public keys`,
    });
  }
  for (const store of stores) findings.push(...envelopeFindings(wallet, epochs, store));
  findings.push(...backupFindings(wallet, view));
  // Report a rollback only for stores whose envelopes could not be read: the others were checked directly above.
  // Statements from unknown signers were also reported above.
  const rolledBack = findKvStoreAnomalies(wallet, { statements: all, lists }).rolledBack.filter((name) =>
    stores.some(({ node, envelopes }) => node === name && envelopes instanceof QuorateError),
  );
  const signs = { rolledBack, unknownSigners: [] };
  for (const { severity, text } of [
    ...listKvStoreAnomalyWarnings(wallet, view, signs),
    ...listWalletStatusWarnings(wallet, view),
  ])
    findings.push({ verdict: severity, epoch: view.committed, text });
  return findings;
}

/** Returns the committed epoch, later epochs in progress, and the previous epoch until a node has retired it. */
function listRelevantEpochs({ epochs, committed }: WalletState): readonly ShareEpochState[] {
  const current = epochs.get(committed);
  const before = current?.previous ?? 0;
  return [...epochs.values()]
    .filter((one) => {
      const { epoch, retired } = one;
      if (epoch > committed) return !hasRefreshFailed(one);
      return epoch === committed || (epoch === before && retired.size === 0);
    })
    .toSorted((a, b) => a.epoch - b.epoch);
}

function storeFindings(
  wallet: Wallet,
  lists: ReadonlyMap<string, readonly PublishedEpochStatement[]>,
  all: readonly PublishedEpochStatement[],
): WalletFinding[] {
  return [...lists].flatMap(([node, list]): WalletFinding[] => {
    const rejected = runCheck([], () => computeWalletState(wallet, list))?.rejected ?? 0;
    const lacks = countMissingSignedStatements(wallet, list, selectSignedStatementsToCopy(node, all));
    if (rejected > 0) {
      return [
        {
          verdict: 'wrong',
          node,
          text: `its KV store has ${formatCount(rejected, 'signed statement', 'signed statements')} with an invalid signature or content`,
        },
      ];
    }
    if (lacks > 0) {
      const text = `its KV store lacks ${formatCount(lacks, 'signed statement', 'signed statements')}: run quorate shares refresh to copy them`;
      return [{ verdict: 'open', node, text }];
    }
    return [
      {
        verdict: 'good',
        node,
        text: `its KV store has ${formatCount(list.length, 'statement', 'statements')}, all signed by nodes of the wallet`,
      },
    ];
  });
}

function listContradictionFindings({ epoch, contradicted }: ShareEpochState): WalletFinding[] {
  const text =
    'this node signed two conflicting statements: its signing key may be stolen, or its state file or KV store was rolled back';
  return [...contradicted].map((node) => ({ verdict: 'wrong', node, epoch, text }));
}

function epochFindings(wallet: Wallet, view: WalletState, epoch: ShareEpochState): WalletFinding[] {
  const findings: WalletFinding[] = [];
  const names = [...wallet.nodes.keys()].sort();
  const without = (has: { has(node: string): boolean }): string => names.filter((name) => !has.has(name)).join(', ');
  const tell = (verdict: WalletFinding['verdict'], text: string): void => {
    findings.push({ verdict, epoch: epoch.epoch, text });
  };
  if (epoch.commit === undefined) {
    const [unstaged, unsigned] = [without(epoch.staged), without(epoch.votes)];
    const agreed = runCheck(findings, () => buildCommitRecord(wallet, epoch), epoch.epoch);
    if (unstaged !== '') tell('open', `no new share has been stored by ${unstaged}`);
    else if (agreed !== undefined) tell('open', `all nodes have stored new shares; not yet approved by ${unsigned}`);
    return findings;
  }
  const named = parseNodeStatement(EPOCH_COMMIT_STATEMENT_FORMAT, epoch.commit);
  const restated = runCheck(findings, () => buildCommitRecord(wallet, epoch), epoch.epoch);
  if (restated === undefined) {
    // Without all staged statements, the record's shares cannot be verified to belong together.
    if (findings.length === 0)
      tell(
        'wrong',
        `all nodes approved these shares, but the signed statements that describe the shares of ${without(epoch.staged)} are missing`,
      );
  } else if (JSON.stringify(restated) === JSON.stringify(named))
    tell('good', 'committed: all nodes signed their approval of these shares');
  else tell('wrong', 'the shares that the nodes approved differ from the shares that they announced');
  const unacknowledged = without({ has: (name) => epoch.acknowledged.has(name) && !isShareLost(epoch, name) });
  if (epoch.epoch === view.committed) {
    tell(
      unacknowledged === '' ? 'good' : 'open',
      unacknowledged === '' ? 'acknowledged by all nodes' : `not acknowledged by ${unacknowledged}`,
    );
  }
  return findings;
}

async function checkEpochCommitment(
  findings: WalletFinding[],
  { epoch }: ShareEpochState,
  headers: readonly ShareHeader[],
  checkPublic: CommitmentChecker,
): Promise<string | undefined> {
  const [first] = headers;
  if (first === undefined) return undefined;
  try {
    const { publicKey, by } = await checkPublic(headers);
    const text =
      by === 'nobody'
        ? `the shares' public commitment was not checked: quorate cannot verify ${first.scheme}, and no verifier program ran on this machine`
        : `the shares' public commitment is valid (${first.scheme}${by === 'verifier' ? ', checked by the verifier program' : ''})`;
    findings.push({ verdict: by === 'nobody' ? 'open' : 'good', epoch, text });
    return publicKey;
  } catch (error) {
    if (!isQuorateError(error, 'commitment-mismatch')) throw error;
    findings.push({ verdict: 'wrong', epoch, text: error.message });
    return undefined;
  }
}

function envelopeFindings(
  wallet: Wallet,
  epochs: readonly ShareEpochState[],
  { node, envelopes }: MpcNodeKvStoreContents,
): WalletFinding[] {
  if (envelopes instanceof QuorateError) {
    if (envelopes.code === 'statement-invalid') return [{ verdict: 'wrong', node, text: envelopes.message }];
    const text = 'its encrypted shares were not checked: this Vault token cannot read them, and does not need to';
    return envelopes.code === 'denied' ? [{ verdict: 'open', node, text }] : [];
  }
  const unreadable: WalletFinding[] = [];
  const stored = new Map<number, SignedNodeStatement>();
  for (const one of envelopes) {
    const read = runCheck(unreadable, () => parseNodeStatement(SHARE_ENVELOPE_FORMAT, one.text), undefined, node);
    if (read !== undefined) stored.set(read.header.epoch, one);
  }
  const found = epochs.flatMap((view): WalletFinding[] => {
    const { epoch, staged } = view;
    const stated = staged.get(node);
    if (stated === undefined) return [];
    const one = stored.get(epoch);
    if (one === undefined) {
      // A node that was restored has only the committed epoch.
      const isEarlier = epochs.some((other) => other.commit !== undefined && other.epoch > epoch);
      const text = 'its encrypted share is missing from its KV store';
      return [{ verdict: isEarlier ? 'open' : 'wrong', node, epoch, text }];
    }
    if (!isSignedByNode(wallet, SHARE_ENVELOPE_FORMAT.format, one, epoch) || one.node !== node) {
      return [{ verdict: 'wrong', node, epoch, text: 'its stored share was not signed by this node' }];
    }
    if (sha256OfText(one.text) !== stated.envelope) {
      if (
        view.commit !== undefined &&
        isApprovedShare(wallet, view, one, parseNodeStatement(SHARE_ENVELOPE_FORMAT, one.text).header)
      ) {
        return [
          {
            verdict: 'good',
            node,
            epoch,
            text: 'its encrypted share was restored from a backup, and matches the share announced to the other nodes',
          },
        ];
      }
      return [
        { verdict: 'wrong', node, epoch, text: 'its stored share differs from the share announced to the other nodes' },
      ];
    }
    return [
      { verdict: 'good', node, epoch, text: 'its encrypted share matches the share announced to the other nodes' },
    ];
  });
  return [...unreadable, ...found];
}

/** Returns the findings for reported backups. Missing backups are covered by the status warnings. */
function backupFindings(wallet: Wallet, view: WalletState): WalletFinding[] {
  const current = view.epochs.get(view.committed);
  if (current === undefined) return [];
  const missing = listNodesWithoutBackup(wallet, current);
  return [...(wallet.backups?.keys() ?? [])]
    .filter((node) => !missing.includes(node))
    .map((node) => {
      const copies = Math.max(...listCurrentBackups(wallet, current, node).map((one) => one.copies.length));
      const text = `this node reports ${formatCount(copies, 'verified copy', 'verified copies')} of its backup`;
      return { verdict: 'good', node, epoch: current.epoch, text };
    });
}

function runCheck<T>(findings: WalletFinding[], look: () => T, epoch?: number, node?: string): T | undefined {
  try {
    return look();
  } catch (error) {
    if (!isQuorateError(error)) throw error;
    const where = omitUndefined({ epoch, node });
    findings.push({ verdict: 'wrong', ...where, text: error.message });
    return undefined;
  }
}
