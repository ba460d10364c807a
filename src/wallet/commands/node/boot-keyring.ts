import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { OptionValues } from '../../../cli/command.ts';
import type { CommandContext } from '../../../cli/command-context.ts';
import { QuorateError, rethrowUnexpected } from '../../../core/errors.ts';
import {
  loadConfiguredWallet,
  type MpcNodeOptionValues,
  selectOwnWallet,
  type WalletWithConfig,
} from '../../cli/load-wallet.ts';
import type { LoadedKeyShare, NodeBootResult } from '../../shares/load-shares-at-boot.ts';
import type { MpcNode } from '../../shares/mpc-node-types.ts';
import { fixedKeyOptions, parseFixedKey } from '../../cli/fixed-key-options.ts';

const BACKUP_FOLDER_TIMEOUT_MS = 5000;

export const keyringBootOptions = {
  keyring: {
    value: 'NAME',
    description: "also hand over this keyring from quorate.yaml, beside the wallet's shares",
  },
  ...fixedKeyOptions,
} as const;

type Values = OptionValues<typeof keyringBootOptions> &
  MpcNodeOptionValues & {
    readonly 'tls'?: string;
    readonly 'first-boot'?: boolean;
    readonly 'accept-shared-root'?: boolean;
  };

interface KeyringBoot {
  /** This node's keyring, which boots like a wallet. */
  readonly loadedWallet: WalletWithConfig;
  /** Runs before the boot, which would save a rolled-back epoch as the node's own. */
  readonly check: (node: MpcNode) => Promise<void>;
  /** Returns the program's input: one key, or the document into which `embed` puts the keyring's JSON. */
  readonly serialise: (
    boot: NodeBootResult | undefined,
    embed: (json: Uint8Array) => Uint8Array,
  ) => Promise<Uint8Array>;
}

/**
 * Returns the keyring's part of a boot, if it has one.
 * @throws QuorateError `usage`, and as `loadConfiguredWallet`.
 */
export async function planKeyringBoot(
  context: CommandContext,
  named: WalletWithConfig,
  values: Values,
): Promise<KeyringBoot | undefined> {
  const isKeyring = named.wallet.kind === 'keyring';
  const fixedKey = parseFixedKey(named.wallet, values);
  if (fixedKey !== undefined && values.tls === '-')
    throw new QuorateError('usage', 'with --key-version, --tls needs a folder instead of a dash');
  const other = values.keyring === undefined ? undefined : await loadConfiguredWallet(context, values.keyring, values);
  if (other !== undefined && (isKeyring || other.wallet.kind !== 'keyring'))
    throw new QuorateError('usage', '--keyring names a keyring, and WALLET then names a wallet');
  if (other === undefined && !isKeyring) return undefined;
  const loadedWallet = selectOwnWallet(context, other ?? named, values);
  return {
    loadedWallet,
    check: (node) => checkForLaterBackup(context, loadedWallet, node, values['first-boot'] === true),
    serialise: async (boot, embed) => {
      const loaded = boot?.shares[0] as LoadedKeyShare;
      const { serialiseKey, serialiseKeyring } = await import('../../keyring/handover.ts');
      if (fixedKey !== undefined) return serialiseKey(loaded, fixedKey);
      const bytes = embed(serialiseKeyring(loaded));
      if (!loaded.isBackedUp && loaded.header.versions?.at(-1)?.version === loaded.epoch)
        context.output.warn(
          `key version ${loaded.epoch} seals nothing until it is backed up: run quorate shares backup ${loaded.header.wallet}`,
        );
      return bytes;
    },
  };
}

/**
 * Compares the KV store with the backups that quorate.yaml lists. Backup storage that is offline does not stop a node,
 * unless the node has no state file and so no other protection against a rollback.
 */
async function checkForLaterBackup(
  context: CommandContext,
  { wallet, config }: WalletWithConfig,
  node: MpcNode,
  isRequired: boolean,
): Promise<void> {
  const copies = config?.nodes[node.name]?.backup?.copies;
  if (copies === undefined) return;
  const { assertNoLaterKeyringBackup } = await import('../../keyring/later-backup.ts');
  const { computeWalletState } = await import('../../shares/share-version-state.ts');
  const { committed } = computeWalletState(wallet, await node.store.statements());
  const base = (await context.config())?.folder ?? context.cwd;
  const folders = copies.map(({ folder }) => resolve(base, folder));
  // A network file system can block forever.
  const timeout = sleep(BACKUP_FOLDER_TIMEOUT_MS, undefined, { ref: false }).then(() => {
    throw new QuorateError('file-invalid', 'a backup folder does not respond', {
      hint: "Mount the backup's storage again.",
    });
  });
  await Promise.race([
    assertNoLaterKeyringBackup({ name: wallet.name, node: node.name, committed }, folders),
    timeout,
  ]).catch((error: unknown) => {
    rethrowUnexpected(error);
    if (isRequired || error.code === 'epoch-stale') throw error;
    context.output.warn(`the keyring was not compared with its backups: ${error.message}`);
  });
}
