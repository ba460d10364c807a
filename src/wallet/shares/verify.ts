import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { type EvidencePolicy, explainStaleEvidence } from '../../core/evidence.ts';
import { formatCount } from '../../core/text-layout.ts';
import { getLatestBackup } from './backup-reports.ts';
import { sha256OfText, type ShareHeader, SHARE_ENVELOPE_FORMAT } from './envelope.ts';
import {
  NEW_SHARES_COMMIT_STATEMENT_FORMAT,
  buildShareCommitRecord,
  type ShareEpochState,
  hasRefreshFailed,
  isShareLost,
  isWalletRetired,
  isSignedByNode,
  type PublishedShareStatusStatement,
  computeWalletState,
  type Wallet,
  type WalletState,
} from './share-version-state.ts';
import { mergeShareStatusStatements, countMissingShareStatusStatements } from './merge-share-status-statements.ts';
import { matchesCommittedShareHeader } from './stored-share.ts';
import { parseNodeStatement, type SignedNodeStatement } from './sign-and-parse-status-statement.ts';
import { findKvStoreAnomalies, selectShareStatusStatementsToCopy } from './sync-share-status-statements.ts';
import {
  describeWalletWithoutCommittedShares,
  listWalletStatusWarnings,
  listKvStoreAnomalyWarnings,
} from './status.ts';
import { walletFinding, type WalletFinding, type WalletFindingScope } from './wallet-finding.ts';
import { isSamePublicKey } from './wallet-public-key-check.ts';

/** The contents of one KV store. A field holds the error if it could not be read. */
export interface MpcNodeKvStoreContents {
  readonly node: string;
  readonly statements: readonly PublishedShareStatusStatement[] | QuorateError;
  /** Operators usually cannot read these, and do not need to. */
  readonly envelopes: readonly SignedNodeStatement[] | QuorateError;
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
  checkCommitment: CommitmentChecker,
  policy: EvidencePolicy,
): Promise<readonly WalletFinding[]> {
  const findings: WalletFinding[] = [];
  const lists = new Map<string, readonly PublishedShareStatusStatement[]>();
  for (const { node, statements } of stores) {
    if (statements instanceof QuorateError) {
      // Corrupt data is a failed check, unlike an unreachable server.
      const severity = statements.code === 'statement-invalid' ? 'error' : 'unchecked';
      findings.push(walletFinding('kv-store', severity, `cannot read its KV store: ${statements.message}`, { node }));
    } else lists.set(node, statements);
  }
  const merged = mergeShareStatusStatements(wallet, ...lists.values());
  const walletState = runCheck(findings, 'statements', () => computeWalletState(wallet, merged));
  if (walletState === undefined) return findings;
  findings.push(...storeFindings(wallet, lists, merged));
  const epochs = isWalletRetired(walletState) ? [] : listRelevantEpochs(walletState);
  for (const epoch of walletState.epochs.values()) {
    if (epochs.includes(epoch) || epoch.epoch > walletState.committed)
      findings.push(...listContradictionFindings(epoch));
  }
  if (walletState.committed === 0)
    findings.push(
      walletFinding('commit-record', 'note', describeWalletWithoutCommittedShares(lists.size < stores.length)),
    );
  const keys = new Map<number, string>();
  for (const epoch of epochs) {
    findings.push(...epochFindings(wallet, walletState, epoch));
    if (wallet.kind === 'keyring') continue;
    const headers = [...epoch.staged.values()].map(({ header }) => header);
    const key = await checkEpochCommitment(findings, epoch, headers, checkCommitment);
    if (key !== undefined) keys.set(epoch.epoch, key);
    const declaredKey = headers[0]?.commitment[0];
    if (declaredKey !== undefined && !isSamePublicKey(declaredKey, wallet.publicKey ?? declaredKey)) {
      const message = "the shares' public key does not match the one in quorate.yaml";
      findings.push(walletFinding('public-key', 'error', message, { epoch: epoch.epoch }));
    }
  }
  if (new Set(keys.values()).size > 1) {
    const message = `key share epochs ${[...keys.keys()].join(' and ')} have different public keys`;
    findings.push(walletFinding('public-key', 'error', message));
  }
  for (const store of stores) findings.push(...envelopeFindings(wallet, epochs, store));
  findings.push(...backupFindings(wallet, walletState, policy));
  // Report a rollback only for stores whose envelopes could not be read: the others were checked directly above.
  // Statements from unknown signers were also reported above.
  const rolledBack = findKvStoreAnomalies(wallet, { statements: merged, lists }).rolledBack.filter((name) =>
    stores.some(({ node, envelopes }) => node === name && envelopes instanceof QuorateError),
  );
  const anomalies = { rolledBack, unknownSigners: [] };
  for (const { code, severity, text } of [
    ...listKvStoreAnomalyWarnings(wallet, walletState, anomalies),
    ...listWalletStatusWarnings(wallet, walletState),
  ])
    findings.push(walletFinding(code, severity === 'wrong' ? 'error' : 'note', text, { epoch: walletState.committed }));
  return findings;
}

/** Returns the committed epoch, later epochs in progress, and the previous epoch until a node has retired it. */
function listRelevantEpochs({ epochs, committed }: WalletState): readonly ShareEpochState[] {
  const current = epochs.get(committed);
  const previousEpoch = current?.previous ?? 0;
  return [...epochs.values()]
    .filter((one) => {
      const { epoch, retired } = one;
      if (epoch > committed) return !hasRefreshFailed(one);
      return epoch === committed || (epoch === previousEpoch && retired.size === 0);
    })
    .toSorted((a, b) => a.epoch - b.epoch);
}

function storeFindings(
  wallet: Wallet,
  lists: ReadonlyMap<string, readonly PublishedShareStatusStatement[]>,
  merged: readonly PublishedShareStatusStatement[],
): WalletFinding[] {
  return [...lists].flatMap(([node, list]): WalletFinding[] => {
    const rejected = runCheck([], 'statements', () => computeWalletState(wallet, list))?.rejected ?? 0;
    const missingCount = countMissingShareStatusStatements(
      wallet,
      list,
      selectShareStatusStatementsToCopy(node, merged),
    );
    if (rejected > 0) {
      const message = `its KV store has ${formatCount(rejected, 'signed statement', 'signed statements')} with an invalid signature or content`;
      return [walletFinding('statements', 'error', message, { node })];
    }
    if (missingCount > 0) {
      const message = `its KV store lacks ${formatCount(missingCount, 'signed statement', 'signed statements')}: run quorate shares refresh to copy them`;
      return [walletFinding('statements', 'note', message, { node })];
    }
    const message = `its KV store has ${formatCount(list.length, 'statement', 'statements')}, all signed by nodes of the wallet`;
    return [walletFinding('statements', 'ok', message, { node })];
  });
}

function listContradictionFindings({ epoch, contradicted }: ShareEpochState): WalletFinding[] {
  const message =
    'this node signed two conflicting statements: its signing key may be stolen, or its state file or KV store was rolled back';
  return [...contradicted].map((node) => walletFinding('conflicting-statements', 'error', message, { node, epoch }));
}

function epochFindings(wallet: Wallet, walletState: WalletState, epoch: ShareEpochState): WalletFinding[] {
  const findings: WalletFinding[] = [];
  const formatNodesMissingFrom = (nodes: { has(node: string): boolean }): string =>
    epoch.members.filter((name) => !nodes.has(name)).join(', ');
  const scope = { epoch: epoch.epoch };
  const addFinding = (severity: WalletFinding['severity'], message: string): void => {
    findings.push(walletFinding('commit-record', severity, message, scope));
  };
  if (epoch.commit === undefined) {
    const [unstaged, unsigned] = [formatNodesMissingFrom(epoch.staged), formatNodesMissingFrom(epoch.votes)];
    const commitRecord = runCheck(findings, 'commit-record', () => buildShareCommitRecord(wallet, epoch), scope);
    if (unstaged !== '') addFinding('note', `no new share has been stored by ${unstaged}`);
    else if (commitRecord !== undefined)
      addFinding('note', `all nodes have stored new shares; not yet approved by ${unsigned}`);
    return findings;
  }
  const commitRecord = parseNodeStatement(NEW_SHARES_COMMIT_STATEMENT_FORMAT, epoch.commit);
  const rebuiltRecord = runCheck(findings, 'commit-record', () => buildShareCommitRecord(wallet, epoch), scope);
  if (rebuiltRecord === undefined) {
    // Without all staged statements, the record's shares cannot be verified to belong together.
    if (findings.length === 0)
      addFinding(
        'error',
        `all nodes approved these shares, but no signed statement shows which shares were stored by ${formatNodesMissingFrom(epoch.staged)}`,
      );
  } else if (JSON.stringify(rebuiltRecord) === JSON.stringify(commitRecord))
    addFinding('ok', 'committed: all nodes signed their approval of these shares');
  else addFinding('error', 'the shares that the nodes approved differ from the shares that they reported storing');
  const unacknowledged = formatNodesMissingFrom({
    has: (name) => epoch.acknowledged.has(name) && !isShareLost(epoch, name),
  });
  if (epoch.epoch === walletState.committed) {
    findings.push(
      unacknowledged === ''
        ? walletFinding('acknowledgements', 'ok', 'all nodes acknowledged that they can read their shares', scope)
        : walletFinding('acknowledgements', 'note', `shares not acknowledged as readable by ${unacknowledged}`, scope),
    );
  }
  return findings;
}

async function checkEpochCommitment(
  findings: WalletFinding[],
  { epoch }: ShareEpochState,
  headers: readonly ShareHeader[],
  checkCommitment: CommitmentChecker,
): Promise<string | undefined> {
  const [first] = headers;
  if (first === undefined) return undefined;
  try {
    const { publicKey, by } = await checkCommitment(headers);
    const message =
      by === 'nobody'
        ? `the shares' public commitment was not checked: quorate cannot verify ${first.scheme}, and no verifier program ran on this machine`
        : `the shares' public commitment is valid (${first.scheme}${by === 'verifier' ? ', checked by the verifier program' : ''})`;
    findings.push(walletFinding('commitment', by === 'nobody' ? 'note' : 'ok', message, { epoch }));
    return publicKey;
  } catch (error) {
    if (!isQuorateError(error, 'commitment-mismatch')) throw error;
    findings.push(walletFinding('commitment', 'error', error.message, { epoch }));
    return undefined;
  }
}

function envelopeFindings(
  wallet: Wallet,
  epochs: readonly ShareEpochState[],
  { node, statements, envelopes }: MpcNodeKvStoreContents,
): WalletFinding[] {
  if (envelopes instanceof QuorateError) {
    if (envelopes.code === 'statement-invalid')
      return [walletFinding('encrypted-share', 'error', envelopes.message, { node })];
    const message = 'its encrypted shares were not checked: this Vault token cannot read them, and does not need to';
    if (envelopes.code === 'denied') return [walletFinding('encrypted-share', 'note', message, { node })];
    // A store whose statements are unreadable too has already been reported.
    if (statements instanceof QuorateError) return [];
    return [
      walletFinding('encrypted-share', 'unchecked', `cannot read its encrypted shares: ${envelopes.message}`, { node }),
    ];
  }
  const unreadable: WalletFinding[] = [];
  const stored = new Map<number, SignedNodeStatement>();
  for (const envelope of envelopes) {
    const parsed = runCheck(
      unreadable,
      'encrypted-share',
      () => parseNodeStatement(SHARE_ENVELOPE_FORMAT, envelope.text),
      { node },
    );
    if (parsed !== undefined) stored.set(parsed.header.epoch, envelope);
  }
  const epochResults = epochs.flatMap((epochState): WalletFinding[] => {
    const { epoch, staged } = epochState;
    const announced = staged.get(node);
    if (announced === undefined) return [];
    const report = (severity: WalletFinding['severity'], message: string): WalletFinding[] => [
      walletFinding('encrypted-share', severity, message, { node, epoch }),
    ];
    const envelope = stored.get(epoch);
    if (envelope === undefined) {
      // A node that was restored has only the committed epoch.
      const isEarlier = epochs.some((other) => other.commit !== undefined && other.epoch > epoch);
      return report(isEarlier ? 'note' : 'error', 'its encrypted share is missing from its KV store');
    }
    if (!isSignedByNode(wallet, SHARE_ENVELOPE_FORMAT.format, envelope, epoch) || envelope.node !== node) {
      return report('error', 'its stored share was not signed by this node');
    }
    if (sha256OfText(envelope.text) !== announced.envelope) {
      if (
        epochState.commit !== undefined &&
        matchesCommittedShareHeader(
          wallet,
          epochState,
          envelope,
          parseNodeStatement(SHARE_ENVELOPE_FORMAT, envelope.text).header,
        )
      ) {
        return report(
          'ok',
          'its encrypted share was restored from a backup, and matches the share that it reported to the other nodes',
        );
      }
      return report('error', 'its stored share differs from the share that it reported to the other nodes');
    }
    return report('ok', 'its encrypted share matches the share that it reported to the other nodes');
  });
  return [...unreadable, ...epochResults];
}

/** Returns the findings for reported backups. Missing backups are covered by the status warnings. */
function backupFindings(wallet: Wallet, walletState: WalletState, policy: EvidencePolicy): WalletFinding[] {
  const current = walletState.epochs.get(walletState.committed);
  if (current === undefined || isWalletRetired(walletState)) return [];
  return [...(wallet.backups?.keys() ?? [])].flatMap((node): WalletFinding[] => {
    const backup = getLatestBackup(wallet, current, node);
    if (backup === undefined) return [];
    const { time, copies } = backup;
    const scope = { node, epoch: current.epoch };
    const staleness = explainStaleEvidence({ kind: 'backup', time }, policy);
    if (staleness !== undefined) {
      const fix = `On that node, run: quorate shares backup ${wallet.name} --node ${node}`;
      return [{ ...walletFinding('backup', 'note', `this node's backup report ${staleness}`, scope), fix }];
    }
    const message = `this node reports ${formatCount(copies.length, 'verified copy', 'verified copies')} of its backup, read back on ${time?.slice(0, 10)}`;
    return [walletFinding('backup', 'ok', message, scope)];
  });
}

function runCheck<T>(
  findings: WalletFinding[],
  code: WalletFinding['code'],
  check: () => T,
  scope?: WalletFindingScope,
): T | undefined {
  try {
    return check();
  } catch (error) {
    if (!isQuorateError(error)) throw error;
    findings.push({ ...walletFinding(code, 'error', error.message, scope), error: error.code });
    return undefined;
  }
}
