import { randomBytes } from 'node:crypto';
import { QuorateError } from '../../core/errors.ts';
import { buildMpcNodeShellCommand, buildTrialRestoreCommand } from './build-shell-commands.ts';
import {
  MPC_NODE_TO_DESTROY_AND_RESTORE as NORTH,
  REHEARSAL_KEYRING_NAME,
  REHEARSAL_MPC_NODES,
  REHEARSAL_OPERATOR_NAME,
  type RehearsalMpcNode,
  WALLET_REHEARSAL_FILES,
  WALLET_REHEARSAL_FOLDERS,
} from './constants.ts';
import { findBackup, MESSAGE_BYTES } from './keygen-sign-refresh-steps.ts';
import { locateCustomerDatabase, type PlatformNodes } from './platform-nodes.ts';
import type { WalletScenarioContext } from './scenario-state.ts';
import { verifyEd25519Signature } from './verify-ed25519.ts';

/* The steps of a platform with one key for each customer: the nodes seal those shares with their keyrings. */

const FIRST_VERSION = 1;
/** North's keyring after its creation, a rotation, and the destruction of the first version. */
const FINAL_EPOCH = 3;
const DATABASE_COPY = `${WALLET_REHEARSAL_FOLDERS.backups}/${NORTH.name}-customers.db`;

export interface CustomerKey {
  readonly keyId: string;
  /** Ed25519, in hexadecimal. */
  readonly publicKey: string;
}

/** A customer's key, with a signature made after the recovery. */
export interface CustomerSignature extends CustomerKey {
  readonly message: string;
  readonly signature: string;
  readonly verified: boolean;
}

const buildKeyringCommand = (command: string, node: RehearsalMpcNode): string =>
  buildMpcNodeShellCommand(command, node, REHEARSAL_KEYRING_NAME);

export async function createKeyrings({ transcript }: WalletScenarioContext): Promise<void> {
  transcript.beginStep('keyring', "Create each node's keyring, which will encrypt the shares of customers' keys");
  await transcript.run(REHEARSAL_OPERATOR_NAME, `quorate shares setup ${REHEARSAL_KEYRING_NAME} --yes --secret-ids .`);
  await Promise.all(
    REHEARSAL_MPC_NODES.map(async (node) => {
      await transcript.run(node.name, `quorate shares enroll ${REHEARSAL_KEYRING_NAME} --home ${node.name}`);
      await transcript.run(node.name, buildKeyringCommand('keyring create', node));
    }),
  );
}

export async function createCustomerKeys(
  { transcript }: WalletScenarioContext,
  nodes: PlatformNodes,
): Promise<CustomerKey[]> {
  transcript.beginStep(
    'customers',
    "Boot the platform's nodes once, and create a key for each customer while they run",
  );
  await Promise.all(REHEARSAL_MPC_NODES.map((node) => nodes.start(node)));
  transcript.note('Both programs keep running. A new key needs neither quorate nor a cluster.');
  const keys = [await createCustomerKey(nodes, 'alice'), await createCustomerKey(nodes, 'bob')];
  for (const { keyId, publicKey } of keys) transcript.note(`The public key of ${keyId}: ${publicKey}`);
  return keys;
}

async function createCustomerKey(nodes: PlatformNodes, keyId: string): Promise<CustomerKey> {
  const names = REHEARSAL_MPC_NODES.map(({ name }) => name);
  const options = `--nodes ${names.join(',')} --threshold ${names.length} --mailbox ${WALLET_REHEARSAL_FOLDERS.mail}/create-${keyId}`;
  const [publicKey = '', ...others] = await Promise.all(
    REHEARSAL_MPC_NODES.map((node) => nodes.request(node, `create ${keyId} ${options}`)),
  );
  if (others.some((other) => other !== publicKey)) {
    throw new QuorateError('bug', `the nodes printed different public keys for ${keyId}`);
  }
  return { keyId, publicKey };
}

export async function rotateKeyring({ transcript }: WalletScenarioContext, nodes: PlatformNodes): Promise<void> {
  transcript.beginStep('rotate', `Rotate the keyring of ${NORTH.name} alone, reseal, and destroy the old version`);
  await transcript.run(NORTH.name, buildKeyringCommand('keyring rotate', NORTH));
  await nodes.stop(NORTH);
  await nodes.start(NORTH);
  await nodes.request(NORTH, 'reseal');
  transcript.note('Older copies of the database need the old version, so copy it before that version is destroyed.');
  await transcript.run(NORTH.name, `cp ${locateCustomerDatabase(NORTH)} ${DATABASE_COPY}`);
  await nodes.request(NORTH, 'usage', WALLET_REHEARSAL_FILES.usage);
  const options = `--key-version ${FIRST_VERSION} --usage ${WALLET_REHEARSAL_FILES.usage} --as ${REHEARSAL_OPERATOR_NAME} --yes`;
  await transcript.run(NORTH.name, `${buildKeyringCommand('keyring destroy', NORTH)} ${options}`);
}

export async function rehearseKeyringTrialRestore(
  { directory, people, transcript }: WalletScenarioContext,
  nodes: PlatformNodes,
): Promise<void> {
  transcript.beginStep('trial', "Trial restore: check that the keyring's backup opens customers' records");
  const backup = await findBackup(directory, REHEARSAL_KEYRING_NAME, FINAL_EPOCH);
  await nodes.request(NORTH, 'samples', WALLET_REHEARSAL_FILES.samples);
  const trial = buildTrialRestoreCommand(directory, people, REHEARSAL_KEYRING_NAME, backup);
  await transcript.run(NORTH.name, `${trial} --samples ${WALLET_REHEARSAL_FILES.samples}`);
}

export async function signForCustomers(
  { transcript }: WalletScenarioContext,
  nodes: PlatformNodes,
  keys: readonly CustomerKey[],
): Promise<CustomerSignature[]> {
  transcript.beginStep('sign-customers', `Give ${NORTH.name} the copy of its database, and sign for each customer`);
  await transcript.run(NORTH.name, `cp ${DATABASE_COPY} ${locateCustomerDatabase(NORTH)}`);
  await nodes.start(NORTH);
  const signatures = [];
  for (const { keyId, publicKey } of keys) {
    const message = randomBytes(MESSAGE_BYTES).toString('hex');
    const request = `sign ${keyId} ${message} --mailbox ${WALLET_REHEARSAL_FOLDERS.mail}/sign-${keyId}`;
    const outputs = await Promise.all(REHEARSAL_MPC_NODES.map((node) => nodes.request(node, request)));
    const invalid = outputs.find((signature) => !verifyEd25519Signature(publicKey, message, signature));
    const verified = invalid === undefined;
    transcript.note(`The signature ${verified ? 'verifies' : 'DOES NOT VERIFY'} under the public key of ${keyId}.`);
    signatures.push({ keyId, publicKey, message, signature: invalid ?? outputs[0] ?? '', verified });
  }
  await Promise.all(REHEARSAL_MPC_NODES.map((node) => nodes.stop(node)));
  return signatures;
}
