import type { Library } from '../programs/driver.ts';
import * as badShares from './bad-shares.ts';
import * as keyringLosses from './keyring-losses.ts';
import * as losses from './losses.ts';
import * as resharings from './resharings.ts';
import { PlayedKeyring } from './disaster-keyring.ts';
import { PlayedWallet, type WalletOptions } from './disaster-wallet.ts';
import type { Site } from './site.ts';

/** `play` causes the disaster, asserts its effect and what the commands report, and recovers as they advise. */
export type Disaster = WalletOptions & {
  readonly name: string;
  /** Only the FROST example reshares. The same holds for a keyring's customers. */
  readonly needsFrost?: true;
} & (
    | { readonly keyring?: false; readonly play: (wallet: PlayedWallet) => Promise<void> }
    | { readonly keyring: true; readonly play: (keyring: PlayedKeyring) => Promise<void> }
  );

const KEYRING = { keyring: true, needsFrost: true } as const;

export const DISASTERS: readonly Disaster[] = [
  { name: 'retry', play: badShares.playRetry },
  { name: 'retry-numbered', play: badShares.playNumberedRetry },
  { name: 'retry-raw', play: badShares.playRawRetry },
  { name: 'error-in-pipe', play: badShares.playErrorInPipe },
  { name: 'error-in-pipe-raw', play: badShares.playRawErrorInPipe },
  { name: 'disk', play: losses.playLostDisk },
  { name: 'hsm', play: losses.playLostHsm, hsm: true },
  { name: 'snapshot', play: losses.playSnapshot, dedicatedCluster: true },
  { name: 'snapshot-in-refresh', play: losses.playSnapshotInRefresh, dedicatedCluster: true },
  { name: 'signing-key', play: losses.playLostSigningKey },
  { name: 'region', play: losses.playLostRegion, dedicatedCluster: true },
  { name: 'disk-before-backup', play: losses.playLostDiskBeforeBackup },
  { name: 'blind-confirmation', play: badShares.playBlindConfirmation },
  { name: 'reshare-joining-disk', play: resharings.playLostJoiningDisk, needsFrost: true },
  { name: 'reshare-dead-node', play: resharings.playDeadLeavingNode, needsFrost: true, dedicatedCluster: true },
  { name: 'reshare-go-back', play: resharings.playBadSharesAndGoBack, needsFrost: true },
  { name: 'keyring-machine', play: keyringLosses.playLostMachine, ...KEYRING },
  { name: 'keyring-snapshot', play: keyringLosses.playSnapshot, ...KEYRING, dedicatedCluster: true },
  { name: 'keyring-both', play: keyringLosses.playLostMachineAndSnapshot, ...KEYRING, dedicatedCluster: true },
  { name: 'keyring-kills', play: keyringLosses.playKills, ...KEYRING },
  { name: 'keyring-storage', play: keyringLosses.playLostBackupStorage, ...KEYRING },
];

/** A wallet that must be reported as lost, to show that the evaluation can fail. */
export const CONTROL: Disaster = { name: 'control', play: losses.playLostDiskWithoutBackup, withoutBackups: true };

export interface Outcome {
  /** Whether the wallet signed in the end. */
  readonly signs: boolean;
  /** The first step or check that did not go as the disaster expects. */
  readonly problem?: string;
}

/** Plays a disaster on a new wallet. The signature is tried even if a step has failed. */
export async function playDisaster(site: Site, library: Library, disaster: Disaster): Promise<Outcome> {
  let wallet: PlayedWallet | undefined;
  let played: PlayedWallet | PlayedKeyring | undefined;
  let problem: string | undefined;
  try {
    wallet = await PlayedWallet.create(site, library, disaster);
    if (disaster.keyring === true) await disaster.play((played = await PlayedKeyring.create(wallet)));
    else await disaster.play((played = wallet));
    if (disaster !== CONTROL) await played.assertHealthy();
  } catch (error) {
    problem = error instanceof Error ? (error.stack ?? error.message) : String(error);
  }
  const signs = (await played?.canSign()) ?? false;
  await wallet?.close();
  return problem === undefined ? { signs } : { signs, problem };
}
