import assert from 'node:assert/strict';
import { rm } from 'node:fs/promises';
import { assertCannotSign, assertCommitted, assertFailed, assertPrinted } from './checks.ts';
import { assertDone, onAllNodes, type PlayedWallet } from './disaster-wallet.ts';
import { type AnyNodeName, takeSnapshot } from './site.ts';

/* The disasters in which north loses keys or its store. Each starts at epoch 1. */

/** The secret id is on the node's disk too. */
export async function destroyDisk(wallet: PlayedWallet, node: AnyNodeName = 'north'): Promise<void> {
  await rm(wallet.path(node), { recursive: true });
  await rm(wallet.path(`${node}.secret-id`));
}

/** Enrolls north again, pins its new key, and updates the stores as `replace-key` says. */
async function replaceKey(wallet: PlayedWallet, token: readonly string[] = []): Promise<void> {
  const key = await wallet.enroll('north', token);
  const replaced = assertDone(await wallet.operator('replace-key', '--node', 'north', '--key', key, '--yes'));
  assertPrinted(replaced, 'quorate shares refresh', 'quorate shares verify', 'quorate shares restore');
  await wallet.operator('refresh');
}

/** Has north report its loss, and restores its share of the committed epoch as the status advises. */
async function restoreLostShare(wallet: PlayedWallet, epoch: number): Promise<void> {
  assertFailed(await wallet.on('north', 'verify'), `for key share epoch ${epoch}`, 'quorate shares restore');
  assertFailed(await wallet.on('north', 'refresh'), 'share-undecryptable');
  const advice = [`north cannot read its share of epoch ${epoch}`, 'quorate shares restore'];
  assertPrinted(await wallet.operator('refresh'), ...advice);
  assertFailed(await wallet.operator('verify'), ...advice);
  assertPrinted(assertDone(await wallet.restore('north', epoch)), 'refresh the shares');
  await wallet.refresh();
}

/** Brings the next epoch to the point at which both nodes have staged it, and both stores know that. */
async function stageNextEpoch(wallet: PlayedWallet): Promise<void> {
  const documents = await wallet.runRefreshProtocol();
  await onAllNodes((node) => wallet.on(node, 'put', ['--from-json'], documents[node]).then(assertDone));
  await wallet.operator('refresh');
}

/** North has neither a share nor a backup of the committed epoch, so both nodes go back to the previous one. */
async function goBack(wallet: PlayedWallet, previous: number): Promise<void> {
  assert.equal(await wallet.findBackup('north', previous + 1), undefined);
  assertFailed(await wallet.on('north', 'refresh'), 'share-undecryptable');
  const revert = `quorate shares revert ${wallet.name} --node NODE --to ${previous}`;
  assertPrinted(await wallet.operator('refresh'), `north cannot read its share of epoch ${previous + 1}`, revert);
  assertFailed(await wallet.operator('verify'), revert);
  assertDone(await wallet.on('south', 'revert', ['--to', String(previous)]));
  assertFailed(await wallet.on('north', 'revert', ['--to', String(previous)]), 'quorate shares restore --go-back');
  assertPrinted(assertDone(await wallet.restore('north', previous, '--go-back')), 'quorate shares refresh');
  await wallet.settle();
  await wallet.confirm();
}

export async function playLostDisk(wallet: PlayedWallet): Promise<void> {
  await destroyDisk(wallet);
  await assertCannotSign(wallet);
  await wallet.setUp('--node', 'north');
  assertFailed(await wallet.on('north', 'verify'), 'quorate shares enroll');
  await replaceKey(wallet);
  await restoreLostShare(wallet, 1);
}

export async function playLostHsm(wallet: PlayedWallet): Promise<void> {
  await wallet.hsm?.util('--delete-token', '--token', 'first');
  await assertCannotSign(wallet);
  assertFailed(await wallet.on('north', 'verify'), 'hsm-token-missing');
  const token = await wallet.addToken('second');
  assertFailed(await wallet.operator('enroll', '--home', 'north', ...token), 'a separate --home');
  await rm(wallet.path('north'), { recursive: true });
  await replaceKey(wallet, token);
  await restoreLostShare(wallet, 1);
}

export async function playSnapshot(wallet: PlayedWallet): Promise<void> {
  const restoreSnapshot = await takeSnapshot(wallet.clusters.north);
  await wallet.refresh();
  assert.equal((await wallet.status()).kept, undefined, 'epoch 1 is not retired');
  await restoreSnapshot();
  await assertCannotSign(wallet);
  assertFailed(await wallet.operator('verify'), 'its encrypted share is missing from its KV store');
  assertFailed(await wallet.boot('north').ended, 'The KV store was rolled back', 'quorate shares refresh');
  await wallet.operator('refresh');
  await restoreLostShare(wallet, 2);
}

/** The worst moment: north has signed the commit record of epoch 3, and cannot abandon it any more. */
export async function playSnapshotInRefresh(wallet: PlayedWallet): Promise<void> {
  const restoreSnapshot = await takeSnapshot(wallet.clusters.north);
  await wallet.refresh();
  await stageNextEpoch(wallet);
  assertPrinted(await wallet.on('north', 'refresh'), 'signed epoch 3');
  await wallet.operator('refresh');
  await restoreSnapshot();
  assertPrinted(await wallet.on('south', 'refresh'), 'acknowledged epoch 3');
  await assertCannotSign(wallet);
  assertFailed(await wallet.boot('north').ended, 'The KV store was rolled back', 'quorate shares refresh');
  await wallet.operator('refresh');
  await goBack(wallet, 2);
}

export async function playLostSigningKey(wallet: PlayedWallet): Promise<void> {
  await rm(wallet.path('north', 'signing.key'));
  // The wallet still signs. It is the next refresh that fails.
  const { north } = await wallet.runRefreshProtocol();
  assertFailed(await wallet.on('north', 'put', ['--from-json'], north), 'quorate shares enroll');
  assertFailed(await wallet.on('north', 'verify'), 'quorate shares enroll', 'quorate shares replace-key');
  await assertCommitted(wallet, 1);
  await replaceKey(wallet);
  assertDone(await wallet.on('north', 'verify'));
  await wallet.refresh();
}

export async function playLostRegion(wallet: PlayedWallet): Promise<void> {
  await destroyDisk(wallet);
  await wallet.clusters.north.cluster.remove();
  await assertCannotSign(wallet);
  assertFailed(await wallet.operator('status'), 'not read');
  await wallet.replaceCluster('north', await wallet.site.startCluster());
  await wallet.setUp('--node', 'north');
  await replaceKey(wallet);
  await restoreLostShare(wallet, 1);
}

export async function playLostDiskBeforeBackup(wallet: PlayedWallet): Promise<void> {
  await stageNextEpoch(wallet);
  await onAllNodes(async (node) => {
    assertPrinted(await wallet.on(node, 'refresh'), 'signed epoch 2');
  });
  await wallet.operator('refresh');
  assertPrinted(await wallet.on('south', 'refresh'), 'backed up epoch 2');
  await destroyDisk(wallet);
  await assertCannotSign(wallet);
  assertFailed(await wallet.operator('verify'), 'north has no backup of epoch 2');
  await wallet.setUp('--node', 'north');
  await replaceKey(wallet);
  await goBack(wallet, 1);
}

/** The control: the steps of `playLostDisk`, up to the restore for which there is no backup. */
export async function playLostDiskWithoutBackup(wallet: PlayedWallet): Promise<void> {
  assert.ok(await wallet.canSign(), 'the wallet did not sign before the disaster');
  assert.equal((await wallet.status()).survival.find(({ loss }) => loss === 'disk')?.survives, 'no');
  await destroyDisk(wallet);
  await wallet.setUp('--node', 'north');
  await replaceKey(wallet);
  assertFailed(await wallet.on('north', 'verify'), 'the key is lost');
}
