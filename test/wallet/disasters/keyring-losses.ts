import assert from 'node:assert/strict';
import { readFile, rename, writeFile } from 'node:fs/promises';
import { type Fault, startCuttingProxy } from '../../support/cutting-proxy.ts';
import type { Ended, Running } from '../../support/quorate.ts';
import { assertFailed, assertPrinted } from './checks.ts';
import type { PlayedKeyring } from './disaster-keyring.ts';
import { assertDone, listPieceOptions } from './disaster-wallet.ts';
import { destroyDisk } from './losses.ts';
import { takeSnapshot } from './site.ts';

/* The disasters of north's keyring. Each starts with version 1 and one customer. */

/** A change stores an envelope, and publishes at least its staging, signature, backup and retirement. */
const MIN_WRITES_PER_CHANGE = 5;
const COMMIT_WRITE = 3;
/** No other store records a keyring's epochs, so a person states that the backup is the latest. */
const ACCEPT_BACKUP = ['--accept', 'commit-record', '--reason', 'every copy is mounted'];

/** Afterwards the keyring is at epoch 3, and only version 2 opens the records. */
async function replaceFirstVersion(keyring: PlayedKeyring): Promise<void> {
  assertDone(await keyring.start('rotate').ended);
  await keyring.addCustomer();
  assertDone(await keyring.destroy(1));
}

/** Loses north's machine, runs `meanwhile`, and recovers the machine in one ceremony and with a copy of its database. */
async function loseAndRecoverMachine(
  keyring: PlayedKeyring,
  meanwhile: () => Promise<readonly string[]>,
): Promise<void> {
  const { wallet } = keyring;
  const restoreDatabase = await keyring.backUpDatabase();
  await destroyDisk(wallet);
  const args = await meanwhile();
  assert.equal(await keyring.canSign(), false);
  const pieces = listPieceOptions('north', (await wallet.findBackup('north', 3)) ?? '');
  const recover = ['node', 'recover', '--node', 'north', '--home', 'north', '--as', 'Ann', '--yes'];
  assertPrinted(assertDone(await wallet.start(...recover, ...pieces, ...args).ended), 'quorate keyring rotate');
  await restoreDatabase();
  await assertRotates(keyring, 4);
}

async function assertRotates(keyring: PlayedKeyring, version: number): Promise<void> {
  assertDone(await keyring.start('rotate').ended);
  assert.equal(await keyring.assertRecordsOpen(), version);
}

export async function playLostMachine(keyring: PlayedKeyring): Promise<void> {
  await replaceFirstVersion(keyring);
  await loseAndRecoverMachine(keyring, () => Promise.resolve([]));
}

export async function playSnapshot(keyring: PlayedKeyring): Promise<void> {
  const { wallet } = keyring;
  const restoreSnapshot = await takeSnapshot(wallet.clusters.north);
  await replaceFirstVersion(keyring);
  await restoreSnapshot();
  assertFailed(await wallet.boot('north').ended, 'epoch-stale', 'quorate shares restore');
  // A rotation would give the number 2 to another key.
  assertFailed(await keyring.start('rotate').ended, 'epoch-stale', 'quorate shares restore');
  assertFailed(await wallet.restore('north', 1), 'epoch 3');
  assertFailed(await wallet.restore('north', 3), 'commit-record', '--accept');
  assertDone(await wallet.restore('north', 3, ...ACCEPT_BACKUP));
  await assertRotates(keyring, 4);
}

export async function playLostMachineAndSnapshot(keyring: PlayedKeyring): Promise<void> {
  const restoreSnapshot = await takeSnapshot(keyring.wallet.clusters.north);
  await replaceFirstVersion(keyring);
  await loseAndRecoverMachine(keyring, () => restoreSnapshot().then(() => ACCEPT_BACKUP));
}

/** Runs a command through a proxy, which applies a fault to the write to north's store at this position. */
async function strikeAtWrite(
  { wallet }: PlayedKeyring,
  position: number,
  start: () => Running,
  fault: (command: Running) => Fault,
): Promise<Ended> {
  const { cluster } = wallet.clusters.north;
  let writes = 0;
  const started: Running[] = [];
  const proxy = await startCuttingProxy(cluster, 0, (request) =>
    /^(?:PUT|POST) mpc\/data\//.test(request) && (writes += 1) === position ? fault(started[0] as Running) : undefined,
  );
  const file = wallet.path('quorate.yaml');
  const config = await readFile(file, 'utf8');
  await writeFile(file, config.replace(cluster.peers[0]?.address ?? '', proxy.address));
  started.push(start());
  const ended = await (started[0] as Running).ended;
  await writeFile(file, config);
  await proxy.close();
  return ended;
}

function killAfterWrite({ child, ended }: Running): Fault {
  return { kind: 'before-reply', after: () => (child.kill('SIGKILL') ? ended : Promise.resolve()) };
}

/** Kills a rotation, and then a destruction, after each of their writes to the store. */
export async function playKills(keyring: PlayedKeyring): Promise<void> {
  const { wallet } = keyring;
  let current = 1;
  for (let position = 1; ; position += 1) {
    const rotation = await strikeAtWrite(keyring, position, () => keyring.start('rotate'), killAfterWrite);
    const offered = await keyring.assertRecordsOpen();
    assert.ok(await wallet.findBackup('north', offered), `version ${offered} is offered without a backup`);
    // A rotation that was killed before it announced its key is repeated. Any other is completed.
    assertDone(await (position === 1 ? keyring.start('rotate').ended : wallet.on('north', 'refresh')));
    let destroy: string[] = [];
    const doomed = current;
    current = await keyring.assertRecordsOpen(async () => (destroy = await keyring.reseal(doomed)));
    assert.ok(current > doomed);
    const destruction = await strikeAtWrite(keyring, position, () => keyring.start('destroy', destroy), killAfterWrite);
    assert.equal(await keyring.assertRecordsOpen(), current);
    assertPrinted(assertDone(await keyring.start('destroy', destroy).ended), 'destroyed');
    if (rotation.status === null || destruction.status === null) continue;
    for (const ended of [rotation, destruction]) assertDone(ended);
    assert.ok(position > MIN_WRITES_PER_CHANGE, `only ${position - 1} writes were struck`);
    return;
  }
}

/** The storage vanishes before one rotation, and between the commit and the backup of another. Then the disk is lost. */
export async function playLostBackupStorage(keyring: PlayedKeyring): Promise<void> {
  const { wallet } = keyring;
  const [mounted, unmounted] = [wallet.path('backups', 'north'), wallet.path('unmounted')];
  await rename(mounted, unmounted);
  assertFailed(await keyring.start('rotate').ended, 'could not be backed up');
  await rename(unmounted, mounted);

  const unmount = (): Fault => ({ kind: 'around', before: () => rename(mounted, unmounted) });
  assertFailed(await strikeAtWrite(keyring, COMMIT_WRITE, () => keyring.start('rotate'), unmount));
  assertPrinted(await wallet.boot('north').ended, 'key version 2 seals nothing until it is backed up');
  assert.equal(await keyring.assertRecordsOpen(), 1);
  await keyring.addCustomer();

  const restoreDatabase = await keyring.backUpDatabase();
  await destroyDisk(wallet);
  await rename(unmounted, mounted);
  assert.equal(await keyring.canSign(), false);
  await wallet.setUp('--node', 'north');
  assertDone(await wallet.operator('replace-key', '--node', 'north', '--key', await wallet.enroll('north'), '--yes'));
  assertFailed(await wallet.restore('north', 1), '--go-back');
  assertDone(await wallet.restore('north', 1, '--go-back'));
  assertDone(await wallet.on('north', 'refresh'));
  await restoreDatabase();
  await assertRotates(keyring, 4);
}
