import assert from 'node:assert/strict';
import { assertCannotSign, assertFailed, assertPrinted } from './checks.ts';
import { assertDone, type PlayedWallet } from './disaster-wallet.ts';
import { destroyDisk } from './losses.ts';
import { type AnyNodeName, NODES } from './site.ts';

/* The disasters during a resharing. Each starts at epoch 1 of north and south. */

const MAX_ROUNDS = 12;
const ALL: readonly AnyNodeName[] = [...NODES, 'west'];

async function changeNodes(
  wallet: PlayedWallet,
  nodes: readonly AnyNodeName[],
  ...args: readonly string[]
): Promise<void> {
  assertDone(await wallet.operator('reshare', '--nodes', nodes.join(), '--yes', ...args));
  wallet.members = nodes;
}

async function admitWest(wallet: PlayedWallet, nodes: readonly AnyNodeName[]): Promise<void> {
  await wallet.addWest();
  await changeNodes(wallet, nodes);
  await wallet.setUp('--node', 'west');
  await wallet.operator('refresh');
}

async function stageNewShares(wallet: PlayedWallet, dealers: readonly AnyNodeName[]): Promise<void> {
  const documents = await wallet.runReshareProtocol(dealers);
  await Promise.all(
    wallet.members.map((node) => wallet.on(node, 'put', ['--from-json'], documents.get(node)).then(assertDone)),
  );
}

/** The operator and these nodes take turns until no node has a step left. `--wait` would wait for an absent node. */
async function takeTurns(wallet: PlayedWallet, nodes: readonly AnyNodeName[]): Promise<void> {
  for (let round = 0; round < MAX_ROUNDS; round += 1) {
    await wallet.operator('refresh');
    const turns = await Promise.all(nodes.map((node) => wallet.on(node, 'refresh', ['--format', 'json'])));
    if (turns.every(({ stdout }) => ((JSON.parse(stdout || '{}') as { did?: string[] }).did ?? []).length === 0))
      return;
  }
  assert.fail('the nodes still take steps');
}

/** West signs the commit record first, so that the others can commit an epoch of which it has no backup. */
async function loseWestAfterItsSignature(wallet: PlayedWallet): Promise<void> {
  await wallet.operator('refresh');
  assertPrinted(await wallet.on('west', 'refresh'), 'signed epoch 2');
  await destroyDisk(wallet, 'west');
  await takeTurns(wallet, NODES);
  assertPrinted(await wallet.operator('status'), 'epoch 2 is committed');
  assert.equal(await wallet.findBackup('west', 2), undefined);
  assertFailed(await wallet.operator('reshare', '--finish', '--yes'), 'epoch 2 is not confirmed');
}

async function assertSigning(wallet: PlayedWallet, signers: readonly AnyNodeName[]): Promise<void> {
  const { members } = wallet;
  wallet.members = signers;
  const signs = await wallet.canSign();
  wallet.members = members;
  assert.ok(signs, `${signers.join(' and ')} cannot sign`);
}

export async function playLostJoiningDisk(wallet: PlayedWallet): Promise<void> {
  await admitWest(wallet, ALL);
  await stageNewShares(wallet, NODES);
  await loseWestAfterItsSignature(wallet);
  await assertCannotSign(wallet);
  await assertSigning(wallet, NODES);
  await wallet.setUp('--node', 'west');
  assertDone(await wallet.operator('replace-key', '--node', 'west', '--key', await wallet.enroll('west'), '--yes'));
  await wallet.operator('refresh');
  assertFailed(await wallet.on('west', 'refresh'), 'can give this node a new share');
  await stageNewShares(wallet, NODES);
  await takeTurns(wallet, ALL);
  assertDone(await wallet.operator('reshare', '--finish', '--yes'));
}

export async function playDeadLeavingNode(wallet: PlayedWallet): Promise<void> {
  await admitWest(wallet, ALL);
  await stageNewShares(wallet, NODES);
  await takeTurns(wallet, ALL);
  await destroyDisk(wallet);
  await wallet.clusters.north.cluster.remove();
  const survivors = ALL.slice(1);
  assertFailed(await wallet.operator('reshare', '--nodes', survivors.join(), '--yes'), '--lost north');
  await changeNodes(wallet, survivors, '--lost', 'north');
  await stageNewShares(wallet, survivors);
  await assertSigning(wallet, survivors);
  await takeTurns(wallet, survivors);
  assertDone(await wallet.operator('reshare', '--finish', '--lost', 'north', '--yes'));
}

/** West is to replace south. FROST's commitment keeps a bad share out, so the committed shares fail by a loss. */
export async function playBadSharesAndGoBack(wallet: PlayedWallet): Promise<void> {
  await admitWest(wallet, ['north', 'west']);
  const documents = await wallet.runReshareProtocol(NODES);
  const parse = (node: AnyNodeName): { share: string } => JSON.parse(documents.get(node) ?? '') as { share: string };
  const wrongShare = JSON.stringify({ ...parse('west'), share: parse('north').share });
  assertDone(await wallet.on('north', 'put', ['--from-json'], documents.get('north')));
  assertFailed(await wallet.on('west', 'put', ['--from-json'], wrongShare), 'commitment-mismatch');
  await takeTurns(wallet, ALL);
  await assertSigning(wallet, NODES);

  assertDone(await wallet.on('west', 'put', ['--from-json'], documents.get('west')));
  await loseWestAfterItsSignature(wallet);
  await assertCannotSign(wallet);
  assertFailed(
    await wallet.on('north', 'revert', ['--to', '1']),
    `quorate shares reshare ${wallet.name} --nodes north,south`,
  );
  await changeNodes(wallet, NODES);
  for (const node of NODES) assertDone(await wallet.on(node, 'revert', ['--to', '1']));
  await takeTurns(wallet, NODES);
  assertFailed(await wallet.operator('reshare', '--finish', '--yes'), '--lost');
  assertDone(await wallet.operator('reshare', '--finish', '--lost', 'west', '--yes'));
}
