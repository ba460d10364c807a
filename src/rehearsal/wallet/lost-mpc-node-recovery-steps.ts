import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { toSignatureFileBaseName } from '../../record/participants.ts';
import { deriveVerificationWords, parseCeremonyInvitation } from '../../ceremony-protocol/messages/invitation.ts';
import { EXIT } from '../../core/errors.ts';
import { readTextFile, writeNewFile } from '../../core/files/files.ts';
import { getSimulatedCustodian } from '../../local-cluster/simulated-custodians.ts';
import {
  REHEARSAL_BACKUP_CUSTODIAN_THRESHOLD,
  WALLET_REHEARSAL_FILES,
  WALLET_REHEARSAL_FOLDERS,
  REHEARSAL_MPC_NODES,
  MPC_NODE_TO_DESTROY_AND_RESTORE,
  REHEARSAL_OPERATOR_NAME,
  REHEARSAL_KEYRING_NAME,
} from './constants.ts';
import { buildSignCommand, buildSignerFlags, buildGnupgHomeEnvPrefix } from './build-shell-commands.ts';
import { rehearseMpcNodeEnrollment } from './keygen-sign-refresh-steps.ts';
import type { PlatformNodes } from './platform-nodes.ts';
import type { WalletScenarioContext } from './scenario-state.ts';
import { createCancelledError } from '../scenario/shell.ts';
import { pollUntil } from '../../core/retry.ts';

/* The steps from the loss of a node to the verified record of its restore. */

const POLL_INTERVAL_MS = 50;
/** Differs from the pair in the drill, to show that any two custodians suffice. */
const RESTORING_CUSTODIANS = MPC_NODE_TO_DESTROY_AND_RESTORE.custodians.slice(-REHEARSAL_BACKUP_CUSTODIAN_THRESHOLD);

export async function simulateMpcNodeLoss(
  { directory, transcript }: WalletScenarioContext,
  platform: PlatformNodes,
): Promise<void> {
  transcript.beginStep(
    'loss',
    `Destroy the MPC node ${MPC_NODE_TO_DESTROY_AND_RESTORE.name} with its keys and its database, and try to sign`,
  );
  await platform.stop(MPC_NODE_TO_DESTROY_AND_RESTORE);
  await transcript.run(MPC_NODE_TO_DESTROY_AND_RESTORE.name, `rm -r ${MPC_NODE_TO_DESTROY_AND_RESTORE.name}`);
  const errors = await Promise.all(
    REHEARSAL_MPC_NODES.map(async (node) => {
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

export async function prepareNewMpcNodeMachine(context: WalletScenarioContext): Promise<void> {
  const { name } = MPC_NODE_TO_DESTROY_AND_RESTORE;
  context.transcript.beginStep('replace-key', `Create a signing key on the new machine of ${name}`);
  await rehearseMpcNodeEnrollment(context, MPC_NODE_TO_DESTROY_AND_RESTORE);
}

/** @returns the folder of the ceremony's record, relative to the rehearsal's. */
export async function rehearseMpcNodeRecovery(context: WalletScenarioContext): Promise<string> {
  const { directory, transcript } = context;
  const { name } = MPC_NODE_TO_DESTROY_AND_RESTORE;
  transcript.beginStep(
    'restore',
    `Recover ${name}'s share and keyring in one recorded ceremony, with two remote custodians`,
  );
  const records = join(directory, WALLET_REHEARSAL_FOLDERS.records);
  const earlierRecords = await readdir(records);
  const samples = `--samples ${REHEARSAL_KEYRING_NAME}=${WALLET_REHEARSAL_FILES.samples}`;
  const options = `${samples} --remote ${WALLET_REHEARSAL_FOLDERS.handover} --as ${REHEARSAL_OPERATOR_NAME} --yes`;
  await Promise.all([
    transcript.run(name, `quorate node recover --node ${name} --home ${name} ${options}`),
    handOverPieces(context),
  ]);
  transcript.note(`quorate.yaml names the new signing key of ${name}. The lost machine's SecretIDs are revoked.`);
  const record = (await readdir(records)).find((one) => !earlierRecords.includes(one)) ?? '';
  return join(WALLET_REHEARSAL_FOLDERS.records, record);
}

async function handOverPieces(context: WalletScenarioContext): Promise<void> {
  const { directory, people, transcript } = context;
  const invitation = await waitForInvitation(context);
  const words = deriveVerificationWords(
    parseCeremonyInvitation((await readTextFile(join(directory, invitation))).trim()),
  ).join(' ');
  transcript.note(
    `The recovery waits for the custodians. ${REHEARSAL_OPERATOR_NAME} sends the ceremony invitation, and reads its verification words aloud.`,
  );
  const receipts = await Promise.all(
    RESTORING_CUSTODIANS.map(async (name) => {
      const person = getSimulatedCustodian(people, name);
      const receipt = `${name}.receipt`;
      const options = `${buildSignerFlags(directory, person)} --receipt ${receipt} --words "${words}"`;
      await transcript.run(
        name,
        `${buildGnupgHomeEnvPrefix(directory, person)} quorate ceremony join ${invitation} ${options}`,
      );
      return receipt;
    }),
  );
  await transcript.run(REHEARSAL_OPERATOR_NAME, `mv ${receipts.join(' ')} ${WALLET_REHEARSAL_FOLDERS.handover}/`);
}

async function waitForInvitation({ directory, signal }: WalletScenarioContext): Promise<string> {
  const findInvitation = async (): Promise<string | undefined> => {
    // The recovery creates the folder.
    const names = await readdir(join(directory, WALLET_REHEARSAL_FOLDERS.handover)).catch(() => []);
    return names.find((one) => one.endsWith('.invitation'));
  };
  const name = await pollUntil(findInvitation, (found) => found !== undefined || signal.aborted, {
    timeoutMs: Infinity,
    intervalMs: POLL_INTERVAL_MS,
  });
  if (name === undefined || signal.aborted) throw createCancelledError();
  return join(WALLET_REHEARSAL_FOLDERS.handover, name);
}

/** @returns whether the record verifies, with the signatures of all its participants. */
export async function signAndVerifyRestoreCeremonyRecord(
  { directory, people, transcript }: WalletScenarioContext,
  record: string,
): Promise<boolean> {
  transcript.beginStep('record', 'Sign the record of the recovery, and verify it');
  const signers = [...RESTORING_CUSTODIANS, REHEARSAL_OPERATOR_NAME].map((name) => getSimulatedCustodian(people, name));
  const keys = await Promise.all(
    signers.map(async (signer) => {
      await transcript.run(signer.name, `quorate ceremony sign ${record} ${buildSignerFlags(directory, signer)}`);
      return `${toSignatureFileBaseName(signer.name)} ${(await readTextFile(signer.sshPublicFile)).trim()}\n`;
    }),
  );
  await writeNewFile(join(directory, WALLET_REHEARSAL_FILES.allowedSigners), keys.join(''));
  const options = `--allowed-signers ${WALLET_REHEARSAL_FILES.allowedSigners} --require custodian --require administrator`;
  const { status } = await transcript.attempt('auditor', `quorate ceremony verify ${record} ${options}`);
  transcript.note(`The record ${status === EXIT.done ? 'verifies' : 'DOES NOT VERIFY'}.`);
  return status === EXIT.done;
}
