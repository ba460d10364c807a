import { QuorateError } from '../../core/errors.ts';
import { verifyPublicCommitment } from './feldman-commitment.ts';
import type { ShareHeader } from './envelope.ts';
import { NEW_SHARES_COMMIT_STATEMENT_FORMAT, type Wallet, type WalletState } from './share-version-state.ts';
import { parseNodeStatement } from './sign-and-parse-status-statement.ts';

type PublicHeader = Omit<ShareHeader, 'hash'>;

/**
 * Compares two hexadecimal public keys, treating the compressed and uncompressed SEC 1 forms as equal. An x-only key
 * (BIP 340) equals both points with its x-coordinate.
 */
export function isSamePublicKey(first: string, second: string): boolean {
  const [a, b] = [compress(first), compress(second)];
  return a === b || isXOnlyForm(a, b) || isXOnlyForm(b, a);
}

function isXOnlyForm(xOnly: string, point: string): boolean {
  return xOnly.length === 64 && [`02${xOnly}`, `03${xOnly}`].includes(point);
}

/** Returns the committed epoch's chain code, preferring the node's own statement. */
export function findCommittedChainCode({ epochs, committed }: WalletState, node: string): string | undefined {
  const staged = epochs.get(committed)?.staged;
  return (staged?.get(node) ?? staged?.values().next().value)?.header.chainCode;
}

function compress(key: string): string {
  if (key.length !== 130 || !key.startsWith('04')) return key;
  return `0${2 + (Number.parseInt(key.slice(-1), 16) % 2)}${key.slice(2, 66)}`;
}

/**
 * Rejects shares whose key differs from the pinned key or from the committed epoch's. Compares the scheme and the
 * commitment's first point, which docs/format-wallet.md defines as the wallet's public key in every scheme.
 * @throws QuorateError `commitment-mismatch`; `epoch-conflict` if the store lacks the committed epoch's staged shares.
 */
export async function assertSameWalletKey(wallet: Wallet, walletState: WalletState, next: PublicHeader): Promise<void> {
  const key = await findKey(next);
  if (key !== undefined && wallet.publicKey !== undefined && !isSamePublicKey(key, wallet.publicKey)) {
    throw keyMismatchError(
      wallet,
      `the public key of key share epoch ${next.epoch} does not match the one in quorate.yaml`,
    );
  }
  // Do not compare a revert with the current epoch if it names no key, or matches the pinned key. The current epoch may
  // have a wrong key, accepted because its predecessor named none, and reverting from it must remain possible.
  const isAllowedRevert = next.from !== undefined && (key === undefined || wallet.publicKey !== undefined);
  if (next.previous === 0 || isAllowedRevert) return;
  for (const header of previousHeaders(wallet, walletState, next)) {
    // A revert may go back to shares from before the chain code was stated.
    if (next.from === undefined && (header.chainCode ?? next.chainCode) !== next.chainCode) {
      throw keyMismatchError(
        wallet,
        `the new key shares (epoch ${next.epoch}) have a different chain code from the current ones, and so different addresses`,
      );
    }
    const previousKey = header.scheme === next.scheme ? await findKey(header) : undefined;
    if (header.scheme === next.scheme && (previousKey === undefined || isSamePublicKey(previousKey, key ?? '')))
      continue;
    const difference = header.scheme === next.scheme ? 'public key' : 'scheme';
    throw keyMismatchError(
      wallet,
      `the new key shares (epoch ${next.epoch}) have a different ${difference} from the current ones (epoch ${next.previous})`,
    );
  }
}

function previousHeaders(wallet: Wallet, walletState: WalletState, next: PublicHeader): readonly ShareHeader[] {
  const previousEpoch = walletState.epochs.get(next.previous);
  const committed =
    previousEpoch?.commit === undefined
      ? []
      : parseNodeStatement(NEW_SHARES_COMMIT_STATEMENT_FORMAT, previousEpoch.commit).staged;
  const headers = committed.flatMap(({ node, envelope }) => {
    const staged = previousEpoch?.staged.get(node);
    return staged?.envelope === envelope ? [staged.header] : [];
  });
  // Prefer this node's own statement: another node's may be false.
  const ownHeaders = headers.filter(({ node }) => node === next.node);
  if (headers.length > 0) return ownHeaders.length > 0 ? ownHeaders : headers;
  throw new QuorateError(
    'epoch-conflict',
    `${wallet.name}: the KV store lacks the public data of the current key shares (epoch ${next.previous}), so their public key is unknown`,
    { hint: "Run quorate shares refresh to copy the missing data from the other nodes' KV stores." },
  );
}

async function findKey(header: PublicHeader): Promise<string | undefined> {
  return (await verifyPublicCommitment(header)) ?? header.commitment[0];
}

function keyMismatchError(wallet: Wallet, message: string): QuorateError {
  return new QuorateError('commitment-mismatch', `${wallet.name}: ${message}`, {
    hint: 'A refresh must create new shares of the same key. For a new key, define a new wallet with its own name in quorate.yaml.',
  });
}
