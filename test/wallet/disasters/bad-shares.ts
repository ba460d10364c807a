import assert from 'node:assert/strict';
import type { Ended } from '../../support/quorate.ts';
import { assertCannotSign, assertCommitted, assertFailed, assertPrinted } from './checks.ts';
import { assertDone, onAllNodes, type PerNode, type PlayedWallet, WAIT } from './disaster-wallet.ts';
import type { NodeName } from './site.ts';

/* The disasters in which a refresh delivers shares that cannot sign. Each starts at epoch 1. */

const ERROR_MESSAGE = 'error: timed out waiting for south in round "start"\n';

/** Runs the protocol twice. North keeps the result of the first run, and south that of the second. */
async function mixRuns(wallet: PlayedWallet): Promise<PerNode<string>> {
  const { north } = await wallet.runRefreshProtocol();
  const { south } = await wallet.runRefreshProtocol();
  return { north, south };
}

/** Stages epoch 2 with the released command line: raw bytes, and no run id. */
function putRaw(wallet: PlayedWallet, node: NodeName, document: string, bytes?: string): Promise<Ended> {
  const { scheme, index, commitment, share } = JSON.parse(document) as {
    scheme: string;
    index: number;
    commitment: string[];
    share: string;
  };
  const points = commitment.flatMap((point) => ['--commitment', point]);
  const args = ['--epoch', '2', '--scheme', scheme, '--index', String(index), ...points, '--share-fd', '0'];
  return wallet.on(node, 'put', args, bytes ?? Buffer.from(share, 'base64'));
}

async function assertMixRefused(wallet: PlayedWallet, difference: 'runs' | 'sets'): Promise<void> {
  const reason = `stored new shares from different ${difference}`;
  await wallet.operator('refresh');
  await onAllNodes(async (node) => {
    assertFailed(await wallet.on(node, 'refresh'), reason, 'Run the MPC protocol again on all nodes');
  });
  assertFailed(await wallet.operator('verify'), reason);
  await assertCommitted(wallet, 1);
}

/** North's share was refused, so south's share of epoch 2 waits in vain until the next run replaces it. */
async function repeatAfterRefusal(wallet: PlayedWallet): Promise<void> {
  assertPrinted(await wallet.operator('refresh'), 'epoch 1 is committed; epoch 2 is in progress');
  assertPrinted(await wallet.operator('verify'), 'no new share has been stored by north');
  await wallet.refresh();
}

/** quorate cannot check a DKLs23 share, so it commits the bad epoch. The test signature is what fails. */
async function revertBadEpoch(wallet: PlayedWallet): Promise<void> {
  await wallet.settle();
  assertPrinted(
    await wallet.operator('status'),
    'epoch 2 is committed',
    'The old key shares of epoch 1 are still stored',
    'quorate shares confirm',
  );
  assertPrinted(await wallet.operator('verify'), 'The shares of epoch 2 have not been tested yet');
  assert.equal(await wallet.sign('challenge'), undefined, 'the bad shares signed their challenge');
  assertFailed(await wallet.on('north', 'confirm', ['--signature', '']), 'quorate shares revert');
  assertFailed(await wallet.on('north', 'confirm', ['--signature', '01'.repeat(64)]), 'quorate shares revert');
  await wallet.commit((node) => wallet.on(node, 'revert', ['--to', '1', ...WAIT]));
  await wallet.confirm();
}

export async function playRetry(wallet: PlayedWallet): Promise<void> {
  const documents = await mixRuns(wallet);
  assertDone(await wallet.on('north', 'put', ['--from-json'], documents.north));
  await wallet.operator('refresh');
  // South sees another run in epoch 2, and takes the next number.
  assertPrinted(assertDone(await wallet.on('south', 'put', ['--from-json'], documents.south)), 'staged epoch 3');
  await wallet.operator('refresh');
  await onAllNodes(async (node) => {
    assertFailed(await wallet.on(node, 'refresh'), 'waiting for the staging');
  });
  assertPrinted(
    await wallet.operator('verify'),
    'no new share has been stored by north',
    'no new share has been stored by south',
  );
  await assertCommitted(wallet, 1);
  await wallet.refresh();
}

export async function playNumberedRetry(wallet: PlayedWallet): Promise<void> {
  const documents = await mixRuns(wallet);
  await onAllNodes((node) => wallet.on(node, 'put', ['--from-json', '--epoch', '2'], documents[node]).then(assertDone));
  await assertMixRefused(wallet, 'runs');
  await wallet.refresh();
}

export async function playRawRetry(wallet: PlayedWallet): Promise<void> {
  const documents = await mixRuns(wallet);
  await onAllNodes((node) => putRaw(wallet, node, documents[node]).then(assertDone));
  if (wallet.library === 'dkls') return revertBadEpoch(wallet);
  await assertMixRefused(wallet, 'sets');
  await wallet.refresh();
}

export async function playErrorInPipe(wallet: PlayedWallet): Promise<void> {
  const { south } = await wallet.runRefreshProtocol();
  assertFailed(await wallet.on('north', 'put', ['--from-json'], ERROR_MESSAGE), 'share-invalid');
  assertDone(await wallet.on('south', 'put', ['--from-json'], south));
  await repeatAfterRefusal(wallet);
}

export async function playRawErrorInPipe(wallet: PlayedWallet): Promise<void> {
  const { north, south } = await wallet.runRefreshProtocol();
  const put = await putRaw(wallet, 'north', north, ERROR_MESSAGE);
  assertDone(await putRaw(wallet, 'south', south));
  if (wallet.library === 'frost') {
    assertFailed(put, 'share-invalid');
    return repeatAfterRefusal(wallet);
  }
  assertPrinted(assertDone(put), "the share's content was not verified");
  await revertBadEpoch(wallet);
}

export async function playBlindConfirmation(wallet: PlayedWallet): Promise<void> {
  const documents = await mixRuns(wallet);
  await onAllNodes((node) => putRaw(wallet, node, documents[node]).then(assertDone));
  const decision = ['--epoch', '2', '--without-evidence', '--as', 'Ann', '--reason', 'it looked fine'];
  if (wallet.library === 'frost') {
    // No decision gets bad FROST shares committed. The nodes go back from a good epoch, to cover the restore anyway.
    await assertMixRefused(wallet, 'sets');
    assertFailed(await wallet.on('north', 'confirm', decision), 'cannot confirm this key share epoch');
    await wallet.refresh();
  } else {
    await wallet.settle();
    await onAllNodes((node) => wallet.on(node, 'confirm', decision).then(assertDone));
    await wallet.settle();
    await assertCannotSign(wallet);
    assertPrinted(await wallet.operator('status'), 'Ann confirmed epoch 2 on north without a test signature');
  }
  await onAllNodes(async (node) => {
    assertFailed(await wallet.on(node, 'revert', ['--to', '1']), 'quorate shares restore --go-back');
    assertPrinted(assertDone(await wallet.restore(node, 1, '--go-back')), 'quorate shares refresh');
  });
  await wallet.settle();
  await wallet.confirm();
}
