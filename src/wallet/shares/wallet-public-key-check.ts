import { QuorateError } from '../../core/errors.ts';
import { verifyPublicCommitment } from './feldman-commitment.ts';
import type { ShareHeader } from './envelope.ts';
import { EPOCH_COMMIT_STATEMENT_FORMAT, type Wallet, type WalletState } from './share-version-state.ts';
import { parseNodeStatement } from './signed-node-statement.ts';

type PublicHeader = Omit<ShareHeader, 'hash'>;

/** Whether two public keys in hexadecimal are the same; SEC 1 has a compressed and an uncompressed form. */
export function isSamePublicKey(one: string, other: string): boolean {
  return compress(one) === compress(other);
}

function compress(key: string): string {
  if (key.length !== 130 || !key.startsWith('04')) return key;
  return `0${2 + (Number.parseInt(key.slice(-1), 16) % 2)}${key.slice(2, 66)}`;
}

/**
 * Refuses shares of another key than the pinned one and the committed epoch's. The scheme and the first point of the
 * commitment are compared: docs/format-wallet.md says that this is the wallet's public key in every scheme.
 * @throws QuorateError `commitment-mismatch`; `epoch-conflict` when the store lacks the committed epoch's staged shares.
 */
export async function assertSameWalletKey(wallet: Wallet, view: WalletState, next: PublicHeader): Promise<void> {
  const key = await findKey(next);
  if (key !== undefined && wallet.publicKey !== undefined && !isSamePublicKey(key, wallet.publicKey)) {
    throw keyMismatchError(
      wallet,
      `the public key of key share epoch ${next.epoch} does not match the one in quorate.yaml`,
    );
  }
  // After an epoch without a known key, one with a wrong key can be committed. The way back must stay open then.
  const isWayBack = next.from !== undefined && (key === undefined || wallet.publicKey !== undefined);
  if (next.previous === 0 || isWayBack) return;
  for (const header of previousHeaders(wallet, view, next)) {
    const old = header.scheme === next.scheme ? await findKey(header) : undefined;
    if (header.scheme === next.scheme && (old === undefined || isSamePublicKey(old, key ?? ''))) continue;
    const what = header.scheme === next.scheme ? 'public key' : 'scheme';
    throw keyMismatchError(wallet, `key share epoch ${next.epoch} has a different ${what} from epoch ${next.previous}`);
  }
}

function previousHeaders(wallet: Wallet, view: WalletState, next: PublicHeader): readonly ShareHeader[] {
  const before = view.epochs.get(next.previous);
  const committed =
    before?.commit === undefined ? [] : parseNodeStatement(EPOCH_COMMIT_STATEMENT_FORMAT, before.commit).staged;
  const all = committed.flatMap(({ node, envelope }) => {
    const staged = before?.staged.get(node);
    return staged?.envelope === envelope ? [staged.header] : [];
  });
  // Another node's statement may be a lie.
  const own = all.filter(({ node }) => node === next.node);
  if (all.length > 0) return own.length > 0 ? own : all;
  throw new QuorateError(
    'epoch-conflict',
    `${wallet.name}: the KV store lacks the staged shares of epoch ${next.previous}, so its public key is unknown`,
    { hint: "Run quorate shares refresh to copy the missing data from the other nodes' KV stores." },
  );
}

async function findKey(header: PublicHeader): Promise<string | undefined> {
  return (await verifyPublicCommitment(header)) ?? header.commitment[0];
}

function keyMismatchError(wallet: Wallet, what: string): QuorateError {
  return new QuorateError('commitment-mismatch', `${wallet.name}: ${what}`, {
    hint: 'A refresh must create new shares of the same key. For a new key, define a new wallet with its own name in quorate.yaml.',
  });
}
