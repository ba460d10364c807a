import { basename, join } from 'node:path';
import { PACKAGE_FOLDER } from '../../core/package-info.ts';
import { SERVER_PRODUCT_NAMES } from '../../vault/cluster/server-product.ts';
import type { ThrowawayCluster } from '../../local-cluster/cluster.ts';
import { createSimulatedCustodians, type SimulatedCustodians } from '../../local-cluster/simulated-custodians.ts';
import { writeRehearsalStateFile } from '../../local-cluster/stop-running-rehearsal.ts';
import {
  runScenario,
  type ScenarioOptions,
  type ScenarioResult,
  type RehearsalScenarioContext,
} from '../scenario/run-scenario.ts';
import { startUnsealedServer } from '../scenario/start-vault-server.ts';
import {
  WALLET_REHEARSAL_FILES,
  WALLET_REHEARSAL_FOLDERS,
  REHEARSAL_MPC_NODES,
  REHEARSAL_OPERATOR_NAME,
} from './constants.ts';
import { suggestWalletCommands } from './suggested-commands.ts';
import {
  simulateMpcNodeLoss,
  prepareNewMpcNodeMachine,
  rehearseMpcNodeRecovery,
  signAndVerifyRestoreCeremonyRecord,
} from './lost-mpc-node-recovery-steps.ts';
import { PlatformNodes } from './platform-nodes.ts';
import {
  createCustomerKeys,
  createKeyrings,
  type CustomerSignature,
  rehearseKeyringTrialRestore,
  rotateKeyring,
  signForCustomers,
} from './platform-steps.ts';
import type { WalletScenarioContext } from './scenario-state.ts';
import {
  backUpShares,
  rehearseShareBackupDecryptionTest,
  generateWalletKey,
  refreshShares,
  setUpWallet,
  signMessage,
  type WalletSignature,
} from './keygen-sign-refresh-steps.ts';

export interface WalletRehearsal extends ScenarioResult {
  readonly scenario: 'wallet';
  /** The Ed25519 key from the key generation, in hexadecimal. */
  readonly publicKey: string;
  readonly signatures: readonly WalletSignature[];
  /** The customers' keys, each with a signature made after the recovery. */
  readonly customers: readonly CustomerSignature[];
  /** The folder of the backup that was restored. */
  readonly backup: string;
  /** The folder of the restore's record. */
  readonly record: string;
  readonly recordVerified: boolean;
}

/**
 * Takes a 2-of-2 wallet and a platform's customer keys from key generation through the loss and restore of a node, with
 * the real commands. No server, command or agent is left running, unless the rehearsal completes and is to be kept.
 * @throws QuorateError `program-failed` when a command fails; `cancelled`; as `startThrowawayCluster` and
 * `createSimulatedCustodians`.
 */
export function rehearseWallet(options: ScenarioOptions): Promise<WalletRehearsal> {
  return runScenario(options, {
    servers: `two clusters of ${SERVER_PRODUCT_NAMES[options.server.flavour]}, for the nodes north and south,`,
    links: Object.fromEntries(
      [WALLET_REHEARSAL_FILES.program, WALLET_REHEARSAL_FILES.platformProgram].map((name) => [
        name,
        join(PACKAGE_FOLDER, 'dist', 'examples', name),
      ]),
    ),
    perform: (run) => perform(options, run),
  });
}

async function perform(
  { server, run, keep }: ScenarioOptions,
  { directory, transcript, log, signal, onDiscard }: RehearsalScenarioContext,
): Promise<WalletRehearsal> {
  const names = [REHEARSAL_OPERATOR_NAME, ...REHEARSAL_MPC_NODES.flatMap(({ custodians }) => custodians)];
  const custodiansPromise = createSimulatedCustodians({
    folder: join(directory, WALLET_REHEARSAL_FOLDERS.people),
    names,
    run,
    signal,
  });
  const clusterPromises = REHEARSAL_MPC_NODES.map(({ region }) =>
    startUnsealedServer(join(directory, region), server, signal),
  );
  onDiscard(async () => (await custodiansPromise).leave());
  for (const cluster of clusterPromises) onDiscard(async () => (await cluster).discard());
  const [custodians, clusters] = await Promise.all([custodiansPromise, Promise.all(clusterPromises)]);
  const addresses = new Map(clusters.map(({ folder, peers }) => [basename(folder), peers[0]?.address ?? '']));
  const context = { directory, addresses, people: custodians.people, transcript, signal };
  const { backup, record, ...result } = await runSteps(context);
  if (keep) await keepRunning(directory, clusters, custodians);
  return {
    scenario: 'wallet',
    directory,
    server: server.flavour,
    steps: transcript.steps,
    ...result,
    backup: join(directory, backup),
    record: join(directory, record),
    log,
    verified: result.recordVerified && [...result.signatures, ...result.customers].every(({ verified }) => verified),
    kept: keep,
    next: keep ? suggestWalletCommands(directory, custodians.people, backup) : [],
  };
}

async function runSteps(
  context: WalletScenarioContext,
): Promise<Pick<WalletRehearsal, 'publicKey' | 'signatures' | 'customers' | 'backup' | 'record' | 'recordVerified'>> {
  await setUpWallet(context);
  const publicKey = await generateWalletKey(context);
  const firstSignature = await signMessage(context, publicKey, 'sign', 'Start both MPC nodes, and sign a message');
  await refreshShares(context);
  const backup = await backUpShares(context);
  await rehearseShareBackupDecryptionTest(context, backup);
  const platform = new PlatformNodes(context);
  await createKeyrings(context);
  const customerKeys = await createCustomerKeys(context, platform);
  await rotateKeyring(context, platform);
  await rehearseKeyringTrialRestore(context, platform);
  await simulateMpcNodeLoss(context, platform);
  await prepareNewMpcNodeMachine(context);
  const record = await rehearseMpcNodeRecovery(context);
  const recordVerified = await signAndVerifyRestoreCeremonyRecord(context, record);
  const secondSignature = await signMessage(
    context,
    publicKey,
    'sign-again',
    'Sign another message, with the restored share',
  );
  const customers = await signForCustomers(context, platform, customerKeys);
  return { publicKey, signatures: [firstSignature, secondSignature], customers, backup, record, recordVerified };
}

async function keepRunning(
  directory: string,
  clusters: readonly ThrowawayCluster[],
  custodians: SimulatedCustodians,
): Promise<void> {
  const folders = [
    ...REHEARSAL_MPC_NODES.map(({ name }) => name),
    WALLET_REHEARSAL_FOLDERS.backups,
    WALLET_REHEARSAL_FOLDERS.mail,
  ];
  await writeRehearsalStateFile({
    folder: directory,
    peers: clusters.flatMap((one) => one.listRunning().map((peer) => ({ ...peer, name: basename(one.folder) }))),
    gnupgHomes: [...custodians.gnupgHomes],
    folders: folders.map((name) => join(directory, name)),
  });
  await Promise.all([custodians.keep(), ...clusters.map((cluster) => cluster.releaseWatchdog())]);
}
