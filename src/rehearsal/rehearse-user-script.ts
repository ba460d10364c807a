import { dirname } from 'node:path';
import type { InitScript } from '../ceremony-protocol/scripts/init.ts';
import { type MigrateSealScript, SHAMIR_SEAL_TYPE } from '../ceremony/kinds/migrate-seal/script.ts';
import { withActivePeerSession } from '../ceremony-protocol/cluster/active-node.ts';
import { waitForRaftReplication } from '../ceremony/rotation/wait-for-replication.ts';
import { checkRaftVoters } from '../ceremony/rotation/raft-voters.ts';
import { loadRoster } from '../ceremony-protocol/roster/roster.ts';
import { saveSnapshot } from '../ceremony/snapshot/save.ts';
import type { BaseCeremonyScript } from '../ceremony-protocol/scripts/common-fields.ts';
import { isQuorateError, QuorateError } from '../core/errors.ts';
import type { Peer } from '../vault/cluster/peer.ts';
import type { ThrowawayCluster } from '../local-cluster/cluster.ts';
import type { SimulatedCustodian } from '../local-cluster/simulated-custodians.ts';
import type { TransitSealServer } from './transit-seal-server.ts';
import type { SealMigrationStanzas } from './simulated-operator.ts';
import {
  renderBuiltInRehearsalScript,
  renderRehearsalCeremonyScript,
  REHEARSAL_CLUSTER,
  isInPlaceSnapshotRestoreScript,
} from './render-ceremony-scripts.ts';
import { restartAllPeers } from './rehearse-auto-unseal.ts';
import type { RehearsalRunner } from './ceremony-runner.ts';

const VOTERS_TIMEOUT_MS = 120_000;

/** A temporary cluster right after its init. */
export interface InitialisedRehearsalCluster {
  readonly stage: RehearsalRunner;
  readonly init: InitScript;
  readonly cluster: ThrowawayCluster;
  readonly peers: readonly Peer[];
  readonly everybody: readonly SimulatedCustodian[];
  readonly hasAutoUnseal: boolean;
  readonly keyService: TransitSealServer | undefined;
  readonly say: (line: string) => void;
  readonly signal: AbortSignal;
}

/**
 * Prepares the cluster for a script other than init, and runs the script.
 * @returns the folder of its record.
 * @throws QuorateError as ceremonies do.
 */
export async function rehearseCeremony(
  script: BaseCeremonyScript,
  initialised: InitialisedRehearsalCluster,
): Promise<string> {
  const { stage, cluster, peers, everybody, keyService, say, signal } = initialised;
  const run = { cluster: { name: REHEARSAL_CLUSTER, peers }, signal, login: (peer: Peer) => stage.login(peer) };
  say('Waiting until all peers are Raft voters');
  // If the cluster is still unhealthy afterwards, the ceremony's preflight reports it.
  await withActivePeerSession(run, (session) => checkRaftVoters(run, session, VOTERS_TIMEOUT_MS));
  const failedRotation = script.ceremony === 'recover' ? await simulateFailedRotation(initialised) : undefined;
  if (script.ceremony === 'unseal') {
    await waitForRaftReplication(run, true);
    say('Restarting every peer, which seals it');
    await restartAllPeers(cluster);
  }
  const savedSnapshot = script.ceremony.endsWith('-snapshot')
    ? await saveRehearsalSnapshot(script, initialised)
    : undefined;
  let stanzas: SealMigrationStanzas | undefined;
  if (script.ceremony === 'migrate-seal' && keyService !== undefined) {
    say(
      'Using a transit seal in place of each auto-unseal seal in the ceremony script: your seal stanzas are not tested',
    );
    stanzas = migrationStanzas(script as MigrateSealScript, keyService);
  }
  const [firstCustodian] = stage.holders;
  if (firstCustodian !== undefined)
    say(`The simulated custodians' encrypted shares are in ${dirname(firstCustodian.shareFile)}`);
  say(`Your script (${script.ceremony}): ${script.title}`);
  return stage.perform(
    renderRehearsalCeremonyScript(script, everybody, {
      failedRotation,
      savedSnapshot,
      trial: keyService?.trial,
      login: await stage.readLogin(),
    }),
    {
      stanzas,
    },
  );
}

/** Saves a snapshot to use in place of the script's. For a restore onto an empty peer, also stops all servers. */
async function saveRehearsalSnapshot(
  script: BaseCeremonyScript,
  { stage, cluster, peers, say, signal }: InitialisedRehearsalCluster,
): Promise<string> {
  say('Using a snapshot of the temporary cluster instead of the file in the ceremony script');
  const source = { cluster: { name: REHEARSAL_CLUSTER, peers }, signal, login: (peer: Peer) => stage.login(peer) };
  const { path } = await saveSnapshot({ ...source, roster: await loadRoster(stage.roster) }, cluster.folder);
  if (script.ceremony === 'restore-snapshot' && !isInPlaceSnapshotRestoreScript(script)) {
    say('Stopping every peer');
    await cluster.stop('SIGTERM');
  }
  return path;
}

function migrationStanzas({ from, to }: MigrateSealScript, keyService: TransitSealServer): SealMigrationStanzas {
  return (seals) =>
    [
      to === SHAMIR_SEAL_TYPE ? '' : keyService.stanza('new'),
      from === SHAMIR_SEAL_TYPE || seals === 'new' ? '' : keyService.stanza('old', true),
    ].join('\n');
}

/** Sets up a recovery: interrupts a rotation after its snapshot, and stops all peers. Returns the rotation's record. */
async function simulateFailedRotation({
  stage,
  init,
  cluster,
  everybody,
  hasAutoUnseal,
  say,
}: InitialisedRehearsalCluster): Promise<string> {
  const { shares, threshold, custodians } = init;
  const ceremony = hasAutoUnseal ? 'rotate-recovery-key' : 'rotate-root-key';
  say('Simulating a key rotation that fails after its snapshot, to test recovery');
  const text = renderBuiltInRehearsalScript(init, everybody, {
    ceremony,
    title: 'A rotation that fails',
    shares,
    threshold,
    custodians,
  });
  try {
    await stage.perform(text, { isPreparation: true, breaksOff: true });
  } catch (error) {
    if (!isQuorateError(error, 'ceremony-interrupted')) throw error;
    say('Stopping every peer');
    await cluster.stop('SIGTERM');
    return stage.records.at(-1) ?? '';
  }
  throw new QuorateError('bug', 'the simulated key rotation was meant to fail, but it succeeded');
}
