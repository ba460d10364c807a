import { randomBytes } from 'node:crypto';
import { mkdir, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { QuorateError } from '../../core/errors.ts';
import { writeNewFile } from '../../core/files/files.ts';
import { getSimulatedCustodian } from '../../local-cluster/simulated-custodians.ts';
import { CLUSTER_CONFIG_FILE } from '../../local-cluster/cluster-files.ts';
import {
  REHEARSAL_BACKUP_CUSTODIAN_THRESHOLD,
  WALLET_REHEARSAL_FOLDERS,
  REHEARSAL_MPC_NODES,
  MPC_NODE_TO_DESTROY_AND_RESTORE,
  REHEARSAL_OPERATOR_NAME,
  type RehearsalMpcNode,
  REHEARSAL_WALLET_NAME,
} from './constants.ts';
import {
  buildMpcNodeBootCommand,
  buildKeygenCommand,
  buildMpcNodeShellCommand,
  buildKeyShareRefreshCommand,
  buildSignCommand,
  buildSignerFlags,
  KEY_SHARE_REFRESH_COORDINATOR_COMMAND,
  buildGnupgHomeEnvPrefix,
} from './build-shell-commands.ts';
import { renderWalletConfig } from './config.ts';
import type { WalletScenarioContext } from './scenario-state.ts';
import { verifyEd25519Signature } from './verify-ed25519.ts';

/* The steps of a wallet's normal operation. */

/** Short, to keep the commands readable. */
export const MESSAGE_BYTES = 4;
const REFRESHED_EPOCH = 2;

export interface WalletSignature {
  /** The step's ID. */
  readonly step: string;
  /** Hexadecimal, like the signature. */
  readonly message: string;
  readonly signature: string;
  readonly verified: boolean;
}

/** @returns the node's new signing key. */
export async function rehearseMpcNodeEnrollment(
  { transcript }: WalletScenarioContext,
  { name }: RehearsalMpcNode,
): Promise<string> {
  const output = await transcript.run(name, `quorate shares enroll ${REHEARSAL_WALLET_NAME} --home ${name}`);
  const [, key] = /^signing-key: (\S+)$/m.exec(output) ?? [];
  if (key === undefined) throw new QuorateError('bug', `quorate shares enroll printed no signing key for ${name}`);
  return key;
}

export async function setUpWallet(context: WalletScenarioContext): Promise<void> {
  const { directory, addresses, people, transcript } = context;
  transcript.beginStep('setup', "Create each MPC node's signing key, and a KV store for its share in its cluster");
  const nodes = await Promise.all(
    REHEARSAL_MPC_NODES.map(async (node) => {
      await mkdir(join(directory, WALLET_REHEARSAL_FOLDERS.backups, node.name), { recursive: true, mode: 0o700 });
      return {
        ...node,
        address: addresses.get(node.region) ?? '',
        signingKey: await rehearseMpcNodeEnrollment(context, node),
      };
    }),
  );
  await writeNewFile(join(directory, CLUSTER_CONFIG_FILE), renderWalletConfig(directory, nodes, people));
  transcript.note(
    `${REHEARSAL_OPERATOR_NAME} writes ${CLUSTER_CONFIG_FILE}: the clusters, both keys, and the custodians.`,
  );
  await transcript.run(REHEARSAL_OPERATOR_NAME, `quorate shares setup ${REHEARSAL_WALLET_NAME} --yes --secret-ids .`);
}

/** @returns the wallet's public key. */
export async function generateWalletKey(context: WalletScenarioContext): Promise<string> {
  const { transcript } = context;
  transcript.beginStep('keygen', 'Generate the key with FROST, and store the shares (three commands run in parallel)');
  await runEpoch(context, buildKeygenCommand);
  const publicKey = (
    await transcript.run(
      MPC_NODE_TO_DESTROY_AND_RESTORE.name,
      buildMpcNodeBootCommand(MPC_NODE_TO_DESTROY_AND_RESTORE, 'public-key'),
    )
  ).trim();
  transcript.note(`The public key: ${publicKey}`);
  return publicKey;
}

export async function signMessage(
  { transcript }: WalletScenarioContext,
  publicKey: string,
  step: string,
  title: string,
): Promise<WalletSignature> {
  transcript.beginStep(step, title);
  const message = randomBytes(MESSAGE_BYTES).toString('hex');
  const outputs = await Promise.all(
    REHEARSAL_MPC_NODES.map((node) => transcript.run(node.name, buildSignCommand(node, message, step))),
  );
  const signatures = outputs.map((output) => output.trim());
  const invalid = signatures.find((signature) => !verifyEd25519Signature(publicKey, message, signature));
  const verified = invalid === undefined;
  transcript.note(`The signature ${verified ? 'verifies' : 'DOES NOT VERIFY'} under the public key of step 2.`);
  return { step, message, signature: invalid ?? signatures[0] ?? '', verified };
}

export async function refreshShares(context: WalletScenarioContext): Promise<void> {
  context.transcript.beginStep('refresh', 'Refresh the MPC key shares (three commands run in parallel)');
  await runEpoch(context, (node) => buildKeyShareRefreshCommand(node, 'refresh'));
  context.transcript.note(
    `The wallet has new shares (version ${REFRESHED_EPOCH}) of the same key. The old shares are retired.`,
  );
}

/** @returns the folder of north's backup, relative to the rehearsal's. */
export async function backUpShares({ directory, transcript }: WalletScenarioContext): Promise<string> {
  transcript.beginStep(
    'backup',
    `Back up each MPC node's share, so that any ${REHEARSAL_BACKUP_CUSTODIAN_THRESHOLD} of 3 custodians can restore it`,
  );
  await Promise.all(
    REHEARSAL_MPC_NODES.map((node) => transcript.run(node.name, buildMpcNodeShellCommand('shares backup', node))),
  );
  transcript.note('This step only verified the share backups: "shares put --wait" wrote them.');
  return findBackup(directory, REHEARSAL_WALLET_NAME, REFRESHED_EPOCH);
}

/** @returns the folder of north's backup of an epoch, relative to the rehearsal's. */
export async function findBackup(directory: string, wallet: string, epoch: number): Promise<string> {
  const parent = join(WALLET_REHEARSAL_FOLDERS.backups, MPC_NODE_TO_DESTROY_AND_RESTORE.name);
  const name = (await readdir(join(directory, parent))).find(
    (one) => one.startsWith(`${wallet}-`) && one.includes(`-epoch-${epoch}-`),
  );
  if (name === undefined) throw new QuorateError('bug', `${parent} has no backup of epoch ${epoch} of ${wallet}`);
  return join(parent, name);
}

export async function rehearseShareBackupDecryptionTest(
  { directory, people, transcript }: WalletScenarioContext,
  backup: string,
): Promise<void> {
  transcript.beginStep('drill', 'Drill: each custodian decrypts their part of the share backup passphrase');
  const custodians = MPC_NODE_TO_DESTROY_AND_RESTORE.custodians
    .slice(0, REHEARSAL_BACKUP_CUSTODIAN_THRESHOLD)
    .map((name) => getSimulatedCustodian(people, name));
  const drill = `quorate shares drill ${backup}`;
  await Promise.all(
    custodians.map((custodian) =>
      transcript.run(
        custodian.name,
        `${buildGnupgHomeEnvPrefix(directory, custodian)} ${drill} ${buildSignerFlags(directory, custodian)}`,
      ),
    ),
  );
  await transcript.run(REHEARSAL_OPERATOR_NAME, drill);
}

async function runEpoch(
  { transcript }: WalletScenarioContext,
  buildCommand: (node: RehearsalMpcNode) => string,
): Promise<void> {
  await Promise.all([
    ...REHEARSAL_MPC_NODES.map((node) => transcript.run(node.name, buildCommand(node))),
    transcript.run(REHEARSAL_OPERATOR_NAME, KEY_SHARE_REFRESH_COORDINATOR_COMMAND),
  ]);
}
