import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { signerName } from '../../ceremony/record/participants.ts';
import { invitationWords, parseInvitation } from '../../ceremony/remote/invitation.ts';
import { EXIT } from '../../core/errors.ts';
import { readText, writeExclusive } from '../../core/files/files.ts';
import { personNamed } from '../custodians.ts';
import { BACKUP_THRESHOLD, FILES, FOLDERS, NODES, NORTH, OPERATOR, WALLET } from './cast.ts';
import { buildNodeCommand, buildSignCommand, buildSignerOptions, selectKeyring } from './commands.ts';
import type { Scene } from './scene.ts';
import { createCancelledError } from '../scenario/shell.ts';
import { enrollNode } from './wallet-steps.ts';

/* The steps from the loss of a node to the verified record of its restore. */

const POLL_INTERVAL_MS = 50;
/** Not the pair that drilled: any two custodians will do. */
const RESTORING_CUSTODIANS = NORTH.custodians.slice(-BACKUP_THRESHOLD);

export async function destroyNode({ directory, transcript }: Scene): Promise<void> {
  transcript.beginStep('loss', `Destroy ${NORTH.name} with all its keys, and try to sign`);
  await transcript.run(NORTH.name, `rm -r ${NORTH.name}`);
  const errors = await Promise.all(
    NODES.map(async (node) => {
      const outcome = await transcript.attempt(node.name, `${buildSignCommand(node, '00', 'loss')} --timeout 1`);
      // A long message continues on indented lines.
      const [, error] = /^error:? +(.*(?:\n +.*)*)/m.exec(outcome.stderr) ?? [];
      if (outcome.status === EXIT.done || error === undefined) {
        throw transcript.describeFailure(`${node.name} did not refuse to sign`, outcome);
      }
      return `${node.name} fails: ${error.replaceAll(`${directory}/`, '')}`;
    }),
  );
  for (const error of errors) transcript.note(error);
  transcript.note('The wallet cannot sign. Without a backup, its funds would be lost.');
}

export async function replaceSigningKey(scene: Scene): Promise<void> {
  const { transcript } = scene;
  transcript.beginStep('replace-key', `Give the new ${NORTH.name} a signing key, pin it, and update the stores`);
  const key = await enrollNode(scene, NORTH);
  await transcript.run(OPERATOR, `quorate shares replace-key ${WALLET} --node ${NORTH.name} --key ${key} --yes`);
  await transcript.run(OPERATOR, `quorate shares refresh ${WALLET}`);
}

/** @returns the folder of the ceremony's record, relative to the rehearsal's. */
export async function restoreShare(scene: Scene, backup: string): Promise<string> {
  const { directory, transcript } = scene;
  transcript.beginStep('restore', 'Restore the share in a recorded ceremony, with two remote custodians');
  const options = `--backup ${backup} --remote ${FOLDERS.handover} --as ${OPERATOR}`;
  await Promise.all([
    transcript.run(NORTH.name, `${buildNodeCommand('shares restore', NORTH)} ${options}`),
    handOverPieces(scene),
  ]);
  const [name = ''] = await readdir(join(directory, FOLDERS.records));
  return join(FOLDERS.records, name);
}

async function handOverPieces(scene: Scene): Promise<void> {
  const { directory, people, transcript } = scene;
  const invitation = await waitForInvitation(scene);
  const words = invitationWords(parseInvitation((await readText(join(directory, invitation))).trim())).join(' ');
  transcript.note(`The restore waits. ${OPERATOR} sends the invitation, and reads its words aloud.`);
  const receipts = await Promise.all(
    RESTORING_CUSTODIANS.map(async (name) => {
      const person = personNamed(people, name);
      const receipt = `${name}.receipt`;
      const options = `${buildSignerOptions(directory, person)} --receipt ${receipt} --words "${words}"`;
      await transcript.run(name, `${selectKeyring(directory, person)} quorate ceremony join ${invitation} ${options}`);
      return receipt;
    }),
  );
  await transcript.run(OPERATOR, `mv ${receipts.join(' ')} ${FOLDERS.handover}/`);
}

async function waitForInvitation({ directory, signal }: Scene): Promise<string> {
  while (!signal.aborted) {
    // The restore command creates the folder.
    const names = await readdir(join(directory, FOLDERS.handover)).catch(() => []);
    const name = names.find((one) => one.endsWith('.invitation'));
    if (name !== undefined) return join(FOLDERS.handover, name);
    await sleep(POLL_INTERVAL_MS);
  }
  throw createCancelledError();
}

/** @returns whether the record verifies, with the signatures of all its participants. */
export async function signAndVerifyRecord({ directory, people, transcript }: Scene, record: string): Promise<boolean> {
  transcript.beginStep('record', 'Sign the record of the restore, and verify it');
  const signers = [...RESTORING_CUSTODIANS, OPERATOR].map((name) => personNamed(people, name));
  const keys = await Promise.all(
    signers.map(async (one) => {
      await transcript.run(one.name, `quorate ceremony sign ${record} ${buildSignerOptions(directory, one)}`);
      return `${signerName(one.name)} ${(await readText(one.sshPublicFile)).trim()}\n`;
    }),
  );
  await writeExclusive(join(directory, FILES.allowedSigners), keys.join(''));
  const options = `--allowed-signers ${FILES.allowedSigners} --require custodian --require administrator`;
  const { status } = await transcript.attempt('auditor', `quorate ceremony verify ${record} ${options}`);
  transcript.note(`The record ${status === EXIT.done ? 'verifies' : 'DOES NOT VERIFY'}.`);
  return status === EXIT.done;
}
