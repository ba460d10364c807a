import { randomFillSync, timingSafeEqual } from 'node:crypto';
import { QuorateError } from '../../core/errors.ts';
import { type KeyringVersion, MAX_KEYRING_VERSIONS } from '../shares/envelope.ts';
import type { MpcNode } from '../shares/mpc-node-types.ts';
import { readNodeWalletState, requireCommittedShareEpoch, shareRefreshConflictError } from '../shares/node-state.ts';
import {
  computeTestSignatureChallenge,
  isUnusedKeyring,
  listNodesWithoutBackup,
} from '../shares/share-retirement-checks.ts';
import {
  hasRefreshFailed,
  type ShareEpochState,
  type Wallet,
  type WalletState,
} from '../shares/share-version-state.ts';
import { lastFormerEpoch, stageShareUnderLock } from '../shares/stage-new-share.ts';
import { findShareLossError, listStoredShareVersions, withDecryptedShare } from '../shares/stored-share.ts';
import { decodeKeyringKeys, encodeKeyringKeys, GENERATED_KEY_BYTES, KEYRING_SCHEME, type KeyringKey } from './keys.ts';
import { assertVersionsUnused, type UsageReport } from './usage-report.ts';

/*
 * Each change stages the whole keyring as the node's next epoch. The refresh steps then commit it, back it up, and only
 * then destroy its predecessor. `wallet` is always the result of `getNodeWallet`.
 */

interface Contents {
  readonly versions: readonly KeyringVersion[];
  readonly keys: readonly KeyringKey[];
}

/** Returns the contents of the new epoch, or undefined if nothing is to change. */
type Change = (contents: Contents, epoch: number, current: ShareEpochState | undefined) => Contents | undefined;

/**
 * Stages a new random key.
 * @param isFirst true to create the keyring, which changes nothing if it exists.
 * @returns the key's version, or undefined if nothing was staged.
 */
export async function stageGeneratedKey(
  wallet: Wallet,
  node: MpcNode,
  { isFirst }: { readonly isFirst: boolean },
): Promise<number | undefined> {
  const key = randomFillSync(new Uint8Array(GENERATED_KEY_BYTES));
  try {
    return await stageChange(wallet, node, { mustExist: !isFirst }, (contents, version, current) =>
      isFirst && current !== undefined ? undefined : addKey(contents, { version, imported: false, key }),
    );
  } finally {
    key.fill(0);
  }
}

/**
 * Stages a key that a program already uses, unless the keyring has it. The caller wipes `key`.
 * @returns the key's version.
 */
export async function stageImportedKey(wallet: Wallet, node: MpcNode, key: Uint8Array): Promise<number> {
  let keyVersion = 0;
  await stageChange(wallet, node, { mustExist: false }, (contents, version) => {
    const existing = contents.keys.find((one) => one.key.length === key.length && timingSafeEqual(one.key, key));
    keyVersion = existing?.version ?? version;
    return existing === undefined ? addKey(contents, { version, imported: true, key }) : undefined;
  });
  return keyVersion;
}

/**
 * Stages the keyring without these versions' keys.
 * @throws QuorateError as `assertVersionsUnused`.
 */
export function stageDestruction(
  wallet: Wallet,
  node: MpcNode,
  doomed: readonly number[],
  { report, by }: { readonly report: UsageReport; readonly by: string },
): Promise<number | undefined> {
  return stageChange(wallet, node, { mustExist: true }, ({ versions, keys }, _epoch, current) => {
    const challenge = current === undefined ? '' : computeTestSignatureChallenge(current);
    assertVersionsUnused({ name: wallet.name, node: node.name, challenge, versions }, doomed, report);
    const destroyed = { by, time: new Date().toISOString() };
    return {
      versions: versions.map((one) => (doomed.includes(one.version) ? { ...one, destroyed } : one)),
      keys: keys.filter(({ version }) => !doomed.includes(version)),
    };
  });
}

function addKey({ versions, keys }: Contents, added: KeyringKey): Contents {
  if (versions.length >= MAX_KEYRING_VERSIONS) {
    throw new QuorateError('policy', `the keyring has reached its limit of ${MAX_KEYRING_VERSIONS} key versions`, {
      hint: 'Define a keyring with another name, and have the program reseal its records with it.',
    });
  }
  const entry = { version: added.version, created: new Date().toISOString(), imported: added.imported };
  return { versions: [...versions, entry], keys: [...keys, added] };
}

/**
 * Reads and stages under one lock, so that a change never drops the key of another.
 * @throws QuorateError `epoch-uncommitted`, `epoch-conflict`, `backup-missing`, and as `stageShare` and `checkBackup`.
 */
function stageChange(
  wallet: Wallet,
  node: MpcNode,
  { mustExist }: { readonly mustExist: boolean },
  change: Change,
): Promise<number | undefined> {
  return node.state.exclusively(async () => {
    const { state, view } = await readNodeWalletState(wallet, node);
    const current = await findEpochToChange(wallet, node, view, mustExist);
    assertSettled(wallet, node, view, current);
    const used = [
      state.decided?.epoch ?? 0,
      lastFormerEpoch(wallet),
      ...view.epochs.keys(),
      ...(await listStoredShareVersions(node)),
    ];
    const epoch = Math.max(...used) + 1;
    const stage = async (contents: Contents): Promise<number | undefined> => {
      const changed = change(contents, epoch, current);
      if (changed === undefined) return undefined;
      // A change that cannot be backed up must not wait in the store, to be committed by a later command.
      await node.checkBackup?.(current?.epoch ?? 0);
      const share = encodeKeyringKeys(changed.keys.map(({ key }) => key));
      try {
        const fields = { scheme: KEYRING_SCHEME, index: 0, commitment: [], versions: [...changed.versions] };
        return (await stageShareUnderLock(wallet, node, { ...fields, epoch, share })).epoch;
      } finally {
        share.fill(0);
      }
    };
    if (current === undefined) return stage({ versions: [], keys: [] });
    return withDecryptedShare(wallet, node, current, ({ header, share }) =>
      stage({ versions: header.versions ?? [], keys: decodeKeyringKeys(header, share) }),
    );
  });
}

/** @returns undefined for a new keyring, and for one whose first key was lost before its backup. */
async function findEpochToChange(
  wallet: Wallet,
  node: MpcNode,
  walletState: WalletState,
  mustExist: boolean,
): Promise<ShareEpochState | undefined> {
  if (!mustExist && walletState.committed === 0) return undefined;
  const current = requireCommittedShareEpoch(wallet, walletState);
  const lossError = await findShareLossError(wallet, node, current);
  if (lossError === undefined) return current;
  if (!isUnusedKeyring(current)) throw lossError;
  if (!mustExist) return undefined;
  throw new QuorateError(lossError.code, lossError.message, {
    hint: `If this keyring has a backup, restore it with quorate shares restore. Otherwise its key was never used, so start again: quorate keyring create ${wallet.name}`,
  });
}

/** `listUsableVersions` relies on this: no epoch follows one that has no backup. */
function assertSettled(
  wallet: Wallet,
  node: MpcNode,
  { epochs, committed }: WalletState,
  current: ShareEpochState | undefined,
): void {
  const open = [...epochs.values()].find(
    (one) => one.epoch > committed && one.staged.size > 0 && !hasRefreshFailed(one),
  );
  if (open !== undefined)
    throw shareRefreshConflictError(wallet, open.epoch, 'another change of this keyring is in progress');
  if (current === undefined || listNodesWithoutBackup(wallet, current).length === 0) return;
  throw new QuorateError('backup-missing', `epoch ${committed} of the keyring ${wallet.name} has no backup`, {
    hint: `First run: quorate shares backup ${wallet.name} --node ${node.name}`,
  });
}
