import assert from 'node:assert/strict';
import type { Library } from '../programs/driver.ts';
import * as badShares from './bad-shares.ts';
import * as losses from './losses.ts';
import { assertDone, onAllNodes, PlayedWallet, type WalletOptions } from './disaster-wallet.ts';
import type { Site } from './site.ts';

export interface Disaster extends WalletOptions {
  readonly name: string;
  /** Causes the disaster, asserts its effect and what the commands report, and recovers as they advise. */
  readonly play: (wallet: PlayedWallet) => Promise<void>;
}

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
  let problem: string | undefined;
  try {
    wallet = await PlayedWallet.create(site, library, disaster);
    await disaster.play(wallet);
    if (disaster !== CONTROL) await assertHealthy(wallet);
  } catch (error) {
    problem = error instanceof Error ? (error.stack ?? error.message) : String(error);
  }
  const signs = (await wallet?.canSign()) ?? false;
  if (disaster.dedicatedCluster === true) await wallet?.clusters.north.cluster.stop();
  return problem === undefined ? { signs } : { signs, problem };
}

/** A recovery is complete when the new epoch is backed up, and no earlier one is kept. */
async function assertHealthy(wallet: PlayedWallet): Promise<void> {
  const { settled, kept } = await wallet.status();
  assert.deepEqual({ settled, kept }, { settled: true, kept: undefined });
  assertDone(await wallet.operator('verify'));
  await onAllNodes((node) => wallet.on(node, 'verify').then(assertDone));
}
