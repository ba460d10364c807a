import type { WalletConfig } from '../../config/config.ts';
import { type WalletBackupConfig, listCustodianIdentifiers } from '../../config/wallet-backup.ts';
import type { StorageLocation } from '../../config/storage-location.ts';
import { omitUndefined } from '../../core/omit-undefined.ts';
import { sha256OfText } from './envelope.ts';
import type { Wallet } from './share-version-state.ts';

/** Builds the wallet against which statements are verified from its section of quorate.yaml. */
export function buildWalletFromConfig(name: string, config: WalletConfig): Wallet {
  const nodes = Object.entries(config.nodes);
  const verifierConfig =
    typeof config.verifier === 'string' ? { 'program': config.verifier, 'reads-share': false } : config.verifier;
  const verifier = verifierConfig && { program: verifierConfig.program, readsShare: verifierConfig['reads-share'] };
  const nodeSets = config['node-sets']?.map(({ 'first-epoch': firstEpoch, threshold, 'nodes': names }) => ({
    firstEpoch,
    threshold,
    nodes: names.toSorted(),
  }));
  return {
    name,
    threshold: config.threshold,
    nodes: new Map(nodes.map(([node, nodeConfig]) => [node, nodeConfig['signing-key']])),
    formerKeys: [
      ...nodes.flatMap(([node, nodeConfig]) =>
        nodeConfig['former-signing-keys'].map((former) => ({ node, ...former })),
      ),
      ...(config['removed-nodes'] ?? []),
    ].map(({ node, key, 'last-epoch': lastEpoch }) => ({ node, key, lastEpoch })),
    backups: new Map(
      nodes.flatMap(([node, { backup }]) => (backup === undefined ? [] : [[node, hashBackupCustodianList(backup)]])),
    ),
    listedCopies: new Map(nodes.map(([node, { backup }]) => [node, backup?.copies.map(hashListedBackupCopy) ?? []])),
    ...omitUndefined({ kind: config.kind, nodeSets, publicKey: config['public-key'], verifier }),
  };
}

/** Returns the hash by which statements refer to an entry of `copies`, as it is written in quorate.yaml. */
export function hashListedBackupCopy({ folder, region }: StorageLocation): string {
  return sha256OfText(JSON.stringify([folder, region ?? null]));
}

/** Returns the hash by which statements refer to a backup's threshold and custodians. */
export function hashBackupCustodianList({ threshold, custodians }: WalletBackupConfig): string {
  const identifiers = custodians.map((one) => listCustodianIdentifiers(one).join(' ')).sort();
  return sha256OfText(JSON.stringify([threshold, identifiers]));
}
