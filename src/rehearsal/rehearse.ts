import { copyFile } from 'node:fs/promises';
import { join } from 'node:path';
import { buildCeremonyAuthSettings } from '../ceremony-protocol/scripts/auth-method-schema.ts';
import type { InitScript } from '../ceremony-protocol/scripts/init.ts';
import { waitForActivePeer, hasUnsealedStandby } from '../ceremony-protocol/cluster/active-node.ts';
import { REPORT_FILE, ROSTER_FILE } from '../record/folder.ts';
import { loadRoster } from '../ceremony-protocol/roster/roster.ts';
import { slugifyPersonName } from '../ceremony-protocol/scripts/common-fields.ts';
import { omitUndefined } from '../core/omit-undefined.ts';
import { renderYaml } from '../core/documents/yaml.ts';
import { toFileError } from '../core/files/file-errors.ts';
import { readFileWithLimit, readTextFile, replaceFile, writeNewFile } from '../core/files/files.ts';
import { ensurePrivateFolder } from '../core/files/make-folder.ts';
import { type ServerProduct, SERVER_PRODUCT_NAMES } from '../vault/cluster/server-product.ts';
import type { Peer } from '../vault/cluster/peer.ts';
import { type RehearsalPlan, listParticipantNames } from './load-rehearsal-plan.ts';
import { startThrowawayCluster, type ThrowawayCluster } from '../local-cluster/cluster.ts';
import {
  createSimulatedCustodians,
  type SimulatedCustodian,
  type SimulatedCustodians,
  getSimulatedCustodian,
} from '../local-cluster/simulated-custodians.ts';
import { type TransitSealServer, startTransitSealServer } from './transit-seal-server.ts';
import { CLUSTER_CONFIG_FILE } from '../local-cluster/cluster-files.ts';
import { rehearseCeremony } from './rehearse-user-script.ts';
import { renderBuiltInRehearsalScript, renderRehearsalInitScript } from './render-ceremony-scripts.ts';
import { type SoftHsmSeal, rehearseAutoUnseal, restartAllPeers } from './rehearse-auto-unseal.ts';
import type { ServerBinary } from './server-binary.ts';
import { signAndVerifyRecords } from './sign-ceremony-records.ts';
import { SECRET_ID_FILE, RehearsalRunner, type RehearsalRunnerOptions } from './ceremony-runner.ts';

interface RehearsalOptions extends RehearsalRunnerOptions {
  readonly agenda: RehearsalPlan;
  readonly server: ServerBinary;
  /** Connects to the peers in the temporary cluster's config file. */
  readonly connect: (configFile: string) => Promise<readonly Peer[]>;
  readonly keep: boolean;
  /** The cluster's initial seal. A function creates a SoftHSM seal in the given folder. */
  readonly seal: 'shamir' | 'transit' | ((folder: string) => Promise<SoftHsmSeal>);
}

export interface RehearsalResult {
  readonly directory: string;
  readonly server: ServerProduct;
  readonly peers: readonly { readonly address: string; readonly caFile: string }[];
  /** These four fields describe the shares that are valid at the end of the rehearsal. */
  readonly shares: number;
  readonly threshold: number;
  readonly custodians: readonly { readonly name: string; readonly gnupgHome: string; readonly shareFile: string }[];
  readonly roster: string;
  /** The kind of the script that was rehearsed, the folder of its record, and its report. */
  readonly ceremony: string;
  readonly record: string;
  readonly report: string;
  /** The record of the init that preceded a script of another kind. */
  readonly initRecord?: string;
  /** The record of the unseal that follows an init. Absent with auto-unseal. */
  readonly unsealRecord?: string;
  readonly verified: boolean;
  readonly kept: boolean;
}

/** The rehearsal's substitutes for an HSM or a key service. */
interface Seals {
  hsm?: SoftHsmSeal;
  keyService?: TransitSealServer;
}

/**
 * Runs a script on a temporary cluster, then signs and verifies the record. An init is followed by a restart and an
 * unseal; any other script is preceded by an init. No server or agent is left running, unless the rehearsal completes
 * and is to be kept.
 * @throws QuorateError as ceremonies do.
 */
export async function rehearse(options: RehearsalOptions): Promise<RehearsalResult> {
  const { directory, agenda, server, seal, signal, programs, say } = options;
  say(`Starting three peers of ${SERVER_PRODUCT_NAMES[server.flavour]} in ${directory}`);
  const seals: Seals = {};
  const prepare = async (folder: string): Promise<{ readonly seal?: string }> => {
    if (typeof seal === 'function') return (seals.hsm = await seal(join(folder, 'hsm')));
    if (seal === 'shamir' && agenda.ceremony?.ceremony !== 'migrate-seal') return {};
    seals.keyService = await startTransitSealServer({ ...server, folder: join(folder, 'key-service'), signal });
    return seal === 'transit' ? { seal: seals.keyService.stanza('old') } : {};
  };
  let cluster: ThrowawayCluster | undefined;
  let simulatedCustodians: SimulatedCustodians | undefined;
  let kept = false;
  try {
    const restores =
      server.flavour === 'vault' && ['recover', 'restore-snapshot'].includes(agenda.ceremony?.ceremony ?? '');
    cluster = await startThrowawayCluster({ ...server, folder: directory, signal, prepare, restores });
    const folder = join(directory, 'people');
    simulatedCustodians = await createSimulatedCustodians({
      folder,
      names: listParticipantNames(agenda),
      run: programs.run,
      signal,
    });
    const rehearsal = await runOnCluster(options, cluster, simulatedCustodians.people, seals);
    if (!options.keep) return rehearsal;
    await preparePractice(rehearsal, agenda.init['ceremony-login']);
    await copyPublicKeys(directory, simulatedCustodians.people);
    await simulatedCustodians.keep();
    await cluster.keep({
      gnupgHomes: simulatedCustodians.gnupgHomes,
      ...omitUndefined({ beside: seals.keyService?.cluster }),
    });
    kept = true;
    return { ...rehearsal, kept };
  } finally {
    if (!kept || signal.aborted) {
      await simulatedCustodians?.leave();
      for (const one of [cluster, seals.keyService?.cluster]) await one?.discard();
    }
  }
}

async function runOnCluster(
  options: RehearsalOptions,
  cluster: ThrowawayCluster,
  everybody: readonly SimulatedCustodian[],
  { hsm, keyService }: Seals,
): Promise<RehearsalResult> {
  const { directory, agenda, server, programs, say, signal } = options;
  const { init, ceremony, namespace } = agenda;
  const hasAutoUnseal = options.seal !== 'shamir';
  const peers = await options.connect(cluster.configFile);
  const stage = new RehearsalRunner(options, cluster, peers, everybody);
  try {
    if (namespace !== undefined)
      say(`The ceremony script is for the namespace ${namespace}, and is rehearsed in the root namespace`);
    say(ceremony === undefined ? `Init: ${init.title}` : 'Initialising the temporary cluster');
    const secretIdFile = join(directory, SECRET_ID_FILE);
    const initText = renderRehearsalInitScript(agenda, everybody, { flavour: server.flavour, secretIdFile });
    const initRecord = await stage.perform(initText, { isPreparation: ceremony !== undefined });
    let record = initRecord;
    let unsealRecord: string | undefined;
    if (ceremony !== undefined) {
      const initialised = { stage, init, cluster, peers, everybody, hasAutoUnseal, keyService, say, signal };
      record = await rehearseCeremony(ceremony, initialised);
    } else if (hasAutoUnseal) {
      await rehearseAutoUnseal(options, cluster, peers, hsm);
    } else {
      say('Restarting every peer, which seals it');
      await restartAllPeers(cluster);
      say('Unseal');
      const unseal = { ceremony: 'unseal', title: 'Unseal after the restart of every peer' };
      unsealRecord = await stage.perform(renderBuiltInRehearsalScript(init, everybody, unseal));
    }
    // The next command on a kept cluster needs an active node, and the election follows the unseal.
    if (options.keep) await waitForActivePeer({ cluster: { name: 'rehearsal', peers }, signal }, hasUnsealedStandby);
    say("Signing the ceremony record with every participant's key, and verifying it");
    const allowedSigners = join(directory, 'allowed_signers');
    const signingOptions = { everybody, allowedSigners, sshKeygen: programs.sshKeygen, signal };
    return {
      directory,
      server: server.flavour,
      peers: cluster.peers.map(({ address }) => ({ address, caFile: cluster.caFile })),
      shares: stage.holders.length,
      threshold: (await loadRoster(stage.roster)).threshold,
      custodians: stage.holders.map((one) => ({
        ...one,
        gnupgHome: getSimulatedCustodian(everybody, one.name).gnupgHome,
      })),
      roster: stage.roster,
      ceremony: ceremony?.ceremony ?? init.ceremony,
      record,
      report: join(record, REPORT_FILE),
      ...omitUndefined({ initRecord: record === initRecord ? undefined : initRecord, unsealRecord }),
      verified: await signAndVerifyRecords([...new Set([initRecord, record])], signingOptions),
      kept: false,
    };
  } finally {
    for (const peer of peers) peer.close();
  }
}

/**
 * Prepares a kept cluster for practice: adds the roster, and the ceremony credentials from the init, to its
 * quorate.yaml. The roster is a copy, because drills and rotations change it.
 * @throws QuorateError `file-missing`, `file-invalid`.
 */
async function preparePractice(
  { directory, roster, record, initRecord = record }: RehearsalResult,
  login: InitScript['ceremony-login'],
): Promise<void> {
  const copy = join(directory, ROSTER_FILE);
  await copyFile(roster, copy).catch((error: unknown) => {
    throw toFileError(copy, error);
  });
  const auth = login === undefined ? undefined : await buildCeremonyAuthSettings(login, initRecord, SECRET_ID_FILE);
  const addedSettings = renderYaml({ roster: ROSTER_FILE, ...omitUndefined({ auth }) });
  const config = join(directory, CLUSTER_CONFIG_FILE);
  // The cluster is the last entry in the generated file, so indented lines are appended to it.
  await replaceFile(config, `${await readTextFile(config)}${addedSettings.replaceAll(/^(?=.)/gm, '    ')}`);
}

/** Copies the OpenPGP public keys to the folder in which a ceremony with remote custodians expects them. */
async function copyPublicKeys(directory: string, people: readonly SimulatedCustodian[]): Promise<void> {
  const folder = join(directory, 'keys');
  await ensurePrivateFolder(folder);
  for (const { name, pgpFile } of people) {
    await writeNewFile(join(folder, `${slugifyPersonName(name)}.asc`), await readFileWithLimit(pgpFile));
  }
}
