import { minuteOf } from '../../../core/layout.ts';
import { compareVersions, FLAVOUR_NAMES } from '../../../vault/flavour.ts';
import type { Session } from '../../../vault/peer.ts';
import { failed, type Finding, notice, passed } from '../../findings.ts';
import type { PreflightRun } from '../../kind.ts';
import { liveFindings, reachable } from '../../preflight.ts';
import { missingRules } from '../../rights.ts';
import { votersHealthy } from '../../rotation/voters.ts';
import { chooseSnapshot, describeChoice } from '../../snapshot/choice.ts';
import { inspectLiveSnapshot, SNAPSHOT_PATH } from '../../snapshot/download.ts';
import type { SnapshotFacts } from '../../snapshot/inspect.ts';
import type { SnapshotFile } from '../../snapshot/load.ts';
import { checkOldCluster } from '../../snapshot/old-cluster.ts';
import { checkTemporaryServer } from '../../snapshot/recovery-mode.ts';
import { FORCE_RESTORE_PATH } from '../../snapshot/upload.ts';
import { isOpen, type PeerSurvey, surveyCluster } from '../../survey.ts';
import { chosenPeer } from '../restore/plan.ts';
import type { RestoreSnapshotScript } from './script.ts';
import { keepsStaleStandbys } from './standbys.ts';
import { isErrorFinding } from '../../../core/finding.ts';

const SURVEY_TIMEOUT_MS = 10_000;
/** About as much as a slow link carries within the listener's default `http_read_timeout`. */
const LARGE_SNAPSHOT_BYTES = 30e6;

const STALE_STANDBYS = notice(
  'standbys',
  "OpenBao's standbys keep their old mounts and policies, so they are restarted afterwards. That needs an operator at the terminal, or --restart-command.",
);

/** @throws QuorateError `snapshot-invalid`, `cluster-mismatch`, `roster-invalid`: these cannot be accepted. */
export async function restorePreflight(script: RestoreSnapshotScript, run: PreflightRun): Promise<readonly Finding[]> {
  const surveys = await surveyCluster(run, SURVEY_TIMEOUT_MS);
  return script['in-place'] ? checkInPlace(script, run, surveys) : checkEmptyPeer(script, run, surveys);
}

async function checkEmptyPeer(
  script: RestoreSnapshotScript,
  run: PreflightRun,
  surveys: readonly PeerSurvey[],
): Promise<readonly Finding[]> {
  const peer = chosenPeer(run, script);
  const open = surveys.filter(isOpen).map((one) => one.peer.name);
  if (open.length > 0) {
    return [
      failed(
        'all-sealed',
        `the cluster is still running; unsealed: ${open.join(', ')}`,
        'To replace its data, add --in-place. If it has lost its Raft quorum, stop these servers first.',
      ),
    ];
  }
  const choice = await chooseSnapshot(run, script);
  return [
    passed('snapshot', describeChoice(choice)),
    await checkOldCluster(choice.snapshot, run.cluster, surveys),
    ...checkServer(
      choice.snapshot,
      surveys.find((one) => one.peer === peer && one.state === 'uninitialised'),
    ),
    ...listNotices(choice.snapshot),
  ];
}

async function checkInPlace(
  script: RestoreSnapshotScript,
  run: PreflightRun,
  surveys: readonly PeerSurvey[],
): Promise<readonly Finding[]> {
  if (!surveys.some(isOpen)) {
    const fix = 'Unseal the cluster first. If that is impossible, or the servers are new, omit --in-place.';
    return [failed('leader', 'no peer is unsealed, so nothing can be restored in place', fix)];
  }
  const findings = await liveFindings(run, surveys, async (session) => {
    const reading = await checkCapability(run, session, SNAPSHOT_PATH, 'read');
    if (isErrorFinding(reading)) return [reading];
    const live = await inspectLiveSnapshot(session, run.signal);
    const choice = await chooseSnapshot(run, script, live);
    const { snapshot } = choice;
    const isForced = needsForce(snapshot, live);
    return [
      passed('snapshot', describeChoice(choice)),
      await checkCapability(run, session, isForced ? FORCE_RESTORE_PATH : SNAPSHOT_PATH, 'update'),
      ...(await votersHealthy(run, session)),
      ...checkServer(
        snapshot,
        surveys.find(({ peer }) => peer === session.peer),
      ),
      ...(isForced ? [await checkTemporaryServer(run, snapshot.flavour)] : []),
      ...listNotices(snapshot),
      ...(keepsStaleStandbys(await session.peer.sealStatus({ signal: run.signal }), run.cluster)
        ? [STALE_STANDBYS]
        : []),
    ];
  });
  return [...reachable(surveys), ...findings];
}

/** Whether the snapshot may be from before a rotation of the unseal shares, so that every peer seals itself. */
export const needsForce = (snapshot: SnapshotFacts, live: SnapshotFacts): boolean =>
  snapshot.seal === 'shamir' && live.seal === 'shamir' && snapshot.keyId !== live.keyId;

async function checkCapability(run: PreflightRun, session: Session, path: string, needed: string): Promise<Finding> {
  const options = { reading: false, signal: run.signal };
  const missing = await missingRules(session.inNamespace(''), [[path, needed]], options);
  if (missing.length === 0) return passed('rights', `the token has the ${needed} capability on ${path}`);
  return failed(
    'rights',
    `the token lacks the ${needed} capability on ${path}`,
    "Use an administrator's token with --login token, or have custodians grant it as docs/snapshots.md shows.",
  );
}

function checkServer(snapshot: SnapshotFile, survey: PeerSurvey | undefined): readonly Finding[] {
  if (survey?.seal === undefined) return [];
  const { peer, seal } = survey;
  const writer = `${FLAVOUR_NAMES[snapshot.flavour]} ${snapshot.version ?? ''}`.trim();
  const isOlder = seal.version !== '' && compareVersions(seal.version, snapshot.version ?? '') < 0;
  const findings: Finding[] = [];
  if (seal.flavour !== snapshot.flavour || isOlder) {
    const running = `${FLAVOUR_NAMES[seal.flavour]} ${seal.version}`.trim();
    findings.push(
      failed('server', `${writer} wrote the snapshot, but ${peer.name} runs ${running}`, `Install ${writer} or later.`),
    );
  }
  if (seal.storageType !== '' && seal.storageType !== 'raft') {
    const finding = `${peer.name} stores its data in ${seal.storageType}`;
    findings.push(failed('storage', finding, 'A snapshot needs storage "raft".'));
  }
  if (seal.type !== snapshot.seal) {
    findings.push(
      failed(
        'seal',
        `the snapshot needs the seal ${snapshot.seal}, but ${peer.name} has ${seal.type}`,
        "Start empty servers with the snapshot's seal, and restore it there, without --in-place.",
      ),
    );
  }
  return findings;
}

function listNotices({ taken, size }: SnapshotFile): readonly Finding[] {
  const timeout = 'Servers abort an upload after 30 s. On a slow link, set http_read_timeout = "1h" in the listener.';
  return [
    notice('loss', `Everything written after ${minuteOf(taken)} UTC will be missing from the restored cluster.`),
    ...(size > LARGE_SNAPSHOT_BYTES ? [notice('upload', timeout)] : []),
  ];
}
