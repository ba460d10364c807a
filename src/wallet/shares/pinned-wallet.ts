import type { WalletConfig } from '../../config/config.ts';
import { type BackupConfig, identitiesOf } from '../../config/wallet-backup.ts';
import { defined } from '../../core/defined.ts';
import { hashOf } from './envelope.ts';
import type { Wallet } from './epochs.ts';

/** The wallet that quorate.yaml describes, as statements are checked against it. */
export function pinnedWallet(name: string, config: WalletConfig): Wallet {
  const nodes = Object.entries(config.nodes);
  const given =
    typeof config.verifier === 'string' ? { 'program': config.verifier, 'reads-share': false } : config.verifier;
  const verifier = given && { program: given.program, readsShare: given['reads-share'] };
  return {
    name,
    threshold: config.threshold,
    nodes: new Map(nodes.map(([node, described]) => [node, described['signing-key']])),
    formerKeys: nodes.flatMap(([node, described]) =>
      described['former-signing-keys'].map((former) => ({ node, key: former.key, lastEpoch: former['last-epoch'] })),
    ),
    backups: new Map(
      nodes.flatMap(([node, { backup }]) => (backup === undefined ? [] : [[node, hashCustodians(backup)]])),
    ),
    ...defined({ publicKey: config['public-key'], verifier }),
  };
}

/** The hash by which statements name a backup's threshold and custodians. */
export function hashCustodians({ threshold, custodians }: BackupConfig): string {
  const people = custodians.map((one) => identitiesOf(one).join(' ')).sort();
  return hashOf(JSON.stringify([threshold, people]));
}
