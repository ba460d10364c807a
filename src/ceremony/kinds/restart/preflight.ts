import { endpointPath } from '../../../vault/api/commands.ts';
import { compareVersions, isOlderThan } from '../../../vault/flavour.ts';
import type { PolicyRule } from '../../../vault/setup/resource.ts';
import { failed, type Finding, notice, passed } from '../../findings.ts';
import type { PreflightRun } from '../../kind.ts';
import { withLogin } from '../../leadership.ts';
import { purposeOf, quorumCanSign, rotationPreflight } from '../../rotation/preflight.ts';
import { sealEncrypts } from '../../rotation/seal-encrypts.ts';
import { type PeerSurvey, surveyCluster } from '../../survey.ts';
import { isVersion, type RestartScript } from './script.ts';
import { isErrorFinding } from '../../../core/finding.ts';

/** Checks everything that can be known before the first peer is stopped. Changes nothing. */
export async function restartPreflight(script: RestartScript, run: PreflightRun): Promise<readonly Finding[]> {
  const surveys = await surveyCluster(run);
  const target = script['to-version'];
  const isShamir = purposeOf(surveys) === 'rotate-root-key';
  // A restart needs no audit device. Its drill proves the shares, with or without a roster.
  const irrelevant = [
    'audit',
    ...(target === undefined ? [] : ['version']),
    ...(isShamir && (run.roster ?? run.remote) !== undefined ? [] : ['roster']),
  ];
  const common = await rotationPreflight(run, { takesEffect: false, also: neededRules(surveys, target) });
  const active = surveys.find(({ state }) => state === 'active');
  const canLogIn = common.some(({ code }) => code === 'rights');
  return [
    ...checkPeerNames(script, run),
    ...common.filter(({ code }) => !irrelevant.includes(code)).map(withoutRotationAdvice),
    ...(isShamir ? quorumCanSign(run) : []),
    ...(isShamir || active === undefined || !canLogIn ? [] : [await withLogin(run, active.peer, sealEncrypts)]),
    ...checkStorage(surveys),
    ...(target === undefined ? [] : checkUpgrade(surveys, target)),
    ...listNotices(script, run, surveys),
  ];
}

function withoutRotationAdvice(finding: Finding): Finding {
  if (!isErrorFinding(finding)) return finding;
  if (finding.code === 'version') return { ...finding, fix: 'Set the target version for all peers with --to-version.' };
  return finding.code === 'unsealed' ? { ...finding, fix: 'Run quorate status for the next step.' } : finding;
}

function neededRules(surveys: readonly PeerSurvey[], target: string | undefined): readonly PolicyRule[] {
  const rules: PolicyRule[] = surveys.length > 1 ? [[endpointPath('stepDownLeader'), 'update', 'sudo']] : [];
  if (target === undefined) return rules;
  rules.push([endpointPath('downloadSnapshot'), 'read']);
  // Without this rule, the upgrade could leave the cluster without any way to a root token.
  if (reachesVault2(surveys, target)) rules.push(['sys/generate-root/attempt', 'read', 'update', 'delete']);
  return rules;
}

const reachesVault2 = (surveys: readonly PeerSurvey[], target: string): boolean =>
  !isOlderThan(target, '2.0') &&
  surveys.some(({ seal }) => seal?.flavour === 'vault' && isOlderThan(seal.version, '2.0'));

function checkPeerNames({ peers = [] }: RestartScript, { cluster }: PreflightRun): readonly Finding[] {
  const names = cluster.peers.map(({ name }) => name);
  return peers
    .filter((name) => !names.includes(name))
    .map((name) => failed('peer', `the cluster has no peer called ${name}`, `Peers: ${names.join(', ')}.`));
}

function checkStorage(surveys: readonly PeerSurvey[]): readonly Finding[] {
  return surveys
    .filter(({ seal }) => seal?.storageType.startsWith('inmem') === true)
    .map(({ peer }) =>
      failed('storage', `${peer.name} keeps its data in memory, and would lose it`, 'Do not restart a dev server.'),
    );
}

function checkUpgrade(surveys: readonly PeerSurvey[], target: string): readonly Finding[] {
  const versions = surveys.flatMap(({ peer, seal }) => (seal === undefined ? [] : [{ peer, version: seal.version }]));
  const fail = (finding: string, fix: string): readonly Finding[] => [failed('upgrade', finding, fix)];
  const hidden = versions.find(({ version }) => version === '');
  if (hidden !== undefined) {
    return fail(
      `${hidden.peer.name} does not report its version`,
      'Use a listener without redact_version, or omit --to-version.',
    );
  }
  const pending = versions.filter(({ version }) => !isVersion(version, target));
  const newer = pending.find(({ version }) => compareVersions(version, target) > 0);
  if (newer !== undefined) {
    return fail(
      `${newer.peer.name} runs ${newer.version}, so ${target} would be a downgrade`,
      'Vault and OpenBao do not support downgrades. Restore the snapshot from before the upgrade: quorate snapshot restore.',
    );
  }
  if (pending.length === 0 && versions.length > 0) {
    return fail(`all peers run ${target} already`, 'To restart them, omit --to-version.');
  }
  return [passed('upgrade', `to be upgraded to ${target}: ${pending.map(({ peer }) => peer.name).join(', ')}`)];
}

function listNotices(script: RestartScript, run: PreflightRun, surveys: readonly PeerSurvey[]): readonly Finding[] {
  const { 'restart-command': command, 'to-version': target } = script;
  const { peers, namespaces = [] } = run.cluster;
  const notices: readonly (readonly [isRelevant: boolean, code: string, text: string])[] = [
    [command !== undefined, 'command', `This command restarts each peer: ${command ?? ''}`],
    [peers.length < 3, 'downtime', 'With fewer than three peers, the cluster is down while a peer restarts.'],
    [
      namespaces.length > 0,
      'namespaces',
      'Sealable namespaces may be sealed after the restart. Check them with quorate status.',
    ],
    [
      target !== undefined && reachesVault2(surveys, target),
      'vault-2',
      'Vault 2 requires a token for generate-root and rekey. Keep the ceremony credentials, or set enable_unauthenticated_access.',
    ],
  ];
  return notices.flatMap(([isRelevant, code, text]) => (isRelevant ? [notice(code, text)] : []));
}
