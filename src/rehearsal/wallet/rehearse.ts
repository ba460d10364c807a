import { basename, delimiter, join } from 'node:path';
import { QuorateError } from '../../core/errors.ts';
import { hangingLines } from '../../core/layout.ts';
import type { RunProgram } from '../../core/programs/run.ts';
import { type Flavour, FLAVOUR_NAMES } from '../../vault/flavour.ts';
import type { ThrowawayCluster } from '../cluster.ts';
import { createCustodians, type MadeUpCustodians } from '../custodians.ts';
import { writeKept } from '../kept.ts';
import { emptyFolder } from '../layout.ts';
import type { ServerChoice } from '../server-choice.ts';
import { FILES, FOLDERS, NODES, OPERATOR } from './cast.ts';
import { startNodeCluster } from './clusters.ts';
import { type NextCommands, suggestCommands } from './next-commands.ts';
import { destroyNode, replaceSigningKey, restoreShare, signAndVerifyRecord } from './recovery-steps.ts';
import type { Scene } from './scene.ts';
import { createCancelledError, Shell } from './shell.ts';
import { type RehearsedStep, Transcript } from './transcript.ts';
import {
  backUpShares,
  drillBackup,
  generateKey,
  refreshShares,
  setUpWallet,
  signMessage,
  type WalletSignature,
} from './wallet-steps.ts';

interface WalletRehearsalOptions {
  /** A new or empty folder. Everything is written there. */
  readonly directory: string;
  readonly server: ServerChoice;
  readonly run: RunProgram;
  /** The user's PATH, for gpg and ssh-keygen. */
  readonly searchPath: string | undefined;
  readonly keep: boolean;
  readonly say: (line: string) => void;
  readonly signal: AbortSignal;
}

export interface WalletRehearsal {
  readonly scenario: 'wallet';
  readonly directory: string;
  readonly server: Flavour;
  readonly steps: readonly RehearsedStep[];
  /** The Ed25519 key from the key generation, in hexadecimal. */
  readonly publicKey: string;
  readonly signatures: readonly WalletSignature[];
  /** The folder of the backup that was restored. */
  readonly backup: string;
  /** The folder of the restore's record. */
  readonly record: string;
  readonly recordVerified: boolean;
  readonly log: string;
  /** Whether all signatures and the record verify. */
  readonly verified: boolean;
  readonly kept: boolean;
  /** Empty unless the clusters are kept. */
  readonly next: readonly NextCommands[];
}

/**
 * Takes a 2-of-2 wallet from key generation through the loss and restore of a node, with the real commands. No server,
 * command or agent is left running, unless the rehearsal completes and is to be kept.
 * @throws QuorateError `program-failed` when a command fails; `cancelled`; as `startCluster` and `createCustodians`.
 */
export async function rehearseWallet(options: WalletRehearsalOptions): Promise<WalletRehearsal> {
  const { server, run, keep, say } = options;
  if (options.directory.includes(delimiter)) {
    throw new QuorateError('usage', `the rehearsal's folder goes on PATH, so its path cannot contain "${delimiter}"`, {
      hint: 'Name another folder with --directory.',
    });
  }
  const directory = await emptyFolder(options.directory);
  const intro = `Starting two clusters of ${FLAVOUR_NAMES[server.flavour]}, for the nodes north and south, in ${directory}`;
  for (const line of hangingLines('', intro)) say(line);

  // Also aborted after a failure, to stop the work that runs beside the failed command.
  const finished = new AbortController();
  const signal = AbortSignal.any([options.signal, finished.signal]);
  const shell = await Shell.open(directory, options.searchPath);
  const names = [OPERATOR, ...NODES.flatMap(({ custodians }) => custodians)];
  const creating = createCustodians({ folder: join(directory, FOLDERS.people), names, run, signal });
  const starting = NODES.map(({ region }) => startNodeCluster(join(directory, region), server, signal));
  let kept = false;
  try {
    const [custodians, clusters] = await Promise.all([creating, Promise.all(starting)]);
    const addresses = new Map(clusters.map(({ folder, peers }) => [basename(folder), peers[0]?.address ?? '']));
    const log = join(directory, FILES.log);
    const transcript = new Transcript(shell, log, say);
    const scene = { directory, addresses, people: custodians.people, transcript, signal };
    const { backup, record, ...result } = await Promise.race([runSteps(scene), rejectOnAbort(signal)]);
    if (keep) await keepRunning(directory, clusters, custodians);
    kept = keep;
    return {
      scenario: 'wallet',
      directory,
      server: server.flavour,
      steps: transcript.steps,
      ...result,
      backup: join(directory, backup),
      record: join(directory, record),
      log,
      verified: result.recordVerified && result.signatures.every(({ verified }) => verified),
      kept,
      next: kept ? suggestCommands(directory, custodians.people, backup) : [],
    };
  } catch (error) {
    // Ctrl-C also reaches gpg and ssh-keygen, whose failure would hide the cause.
    throw options.signal.aborted ? createCancelledError() : error;
  } finally {
    finished.abort();
    await shell.close();
    if (!kept) {
      // A start that failed has cleaned up after itself.
      await Promise.allSettled([
        creating.then((custodians) => custodians.leave()),
        ...starting.map(async (cluster) => (await cluster).discard()),
      ]);
    }
  }
}

async function runSteps(
  scene: Scene,
): Promise<Pick<WalletRehearsal, 'publicKey' | 'signatures' | 'backup' | 'record' | 'recordVerified'>> {
  await setUpWallet(scene);
  const publicKey = await generateKey(scene);
  const first = await signMessage(scene, publicKey, 'sign', 'Boot both nodes, and sign a message');
  await refreshShares(scene);
  const backup = await backUpShares(scene);
  await drillBackup(scene, backup);
  await destroyNode(scene);
  await replaceSigningKey(scene);
  const record = await restoreShare(scene, backup);
  const recordVerified = await signAndVerifyRecord(scene, record);
  const second = await signMessage(scene, publicKey, 'sign-again', 'Sign again, with the restored share');
  return { publicKey, signatures: [first, second], backup, record, recordVerified };
}

async function keepRunning(
  directory: string,
  clusters: readonly ThrowawayCluster[],
  custodians: MadeUpCustodians,
): Promise<void> {
  const folders = [...NODES.map(({ name }) => name), FOLDERS.backups, FOLDERS.mail];
  await writeKept({
    folder: directory,
    peers: clusters.flatMap((one) => one.listRunning().map((peer) => ({ ...peer, name: basename(one.folder) }))),
    gnupgHomes: [...custodians.gnupgHomes],
    folders: folders.map((name) => join(directory, name)),
  });
  await Promise.all([custodians.keep(), ...clusters.map((cluster) => cluster.releaseWatchdog())]);
}

function rejectOnAbort(signal: AbortSignal): Promise<never> {
  return new Promise((_resolve, reject) => {
    const cancel = (): void => {
      reject(createCancelledError());
    };
    if (signal.aborted) cancel();
    else signal.addEventListener('abort', cancel, { once: true });
  });
}
