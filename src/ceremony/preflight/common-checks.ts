import type { CeremonyPolicy } from '../../config/config.ts';
import {
  computeClockSkewMs,
  type PeerStatus,
  fetchClusterStatus,
} from '../../ceremony-protocol/cluster/peer-status.ts';
import { failedCheck, type PreflightFinding, preflightNotice, passedCheck } from './findings.ts';
import { POD_PLAINTEXT_NOTICE } from '../../vault/kubernetes/error-hints.ts';
import type { Peer, PeerSession } from '../../vault/cluster/peer.ts';
import type { PreflightContext } from '../engine/ceremony-kind.ts';
import { waitForActivePeer, hasUnsealedStandby } from '../../ceremony-protocol/cluster/active-node.ts';
import { checkCeremonyLock } from '../cluster/ceremony-lock.ts';
import { checkNoPendingOperations } from '../rotation/find-pending-rekey-or-generate-root.ts';
import { rethrowUnexpected } from '../../core/errors.ts';
import { isErrorFinding } from '../../core/diagnostic-finding.ts';

/** Preflight checks common to all kinds, based on one status query of the peers. */

/** Checks that every peer responds. */
export function checkPeersReachable(statuses: readonly PeerStatus[]): PreflightFinding[] {
  const unreachable = statuses.filter((status) => status.state === 'unreachable');
  if (unreachable.length === 0) {
    return [passedCheck('reachable', `${statuses.length} of ${statuses.length} peers are reachable`)];
  }
  const allFailedIdentityCheck =
    unreachable.length === statuses.length && unreachable.every(({ fault }) => fault?.code === 'server-identity');
  return unreachable.map((status) => ({
    code: 'reachable',
    ...(allFailedIdentityCheck ? { error: 'server-identity' as const } : {}),
    severity: 'error',
    message: `${status.peer.name} at ${status.peer.address}: ${status.fault?.message ?? 'no response'}`,
    fix: chooseUnreachablePeerHint([status], 'Start the peer, or correct its address, CA or pin in quorate.yaml.'),
  }));
}

/** Returns a notice if the user has accepted pods without TLS. */
export function warnOfPodsWithoutTls(peers: readonly Peer[]): PreflightFinding[] {
  const isPlaintext = peers.some(({ address, settings }) => settings.pod !== undefined && address.startsWith('http:'));
  return isPlaintext ? [preflightNotice('plaintext', POD_PLAINTEXT_NOTICE)] : [];
}

/** Prefers the hint of a TLS error, or of an error that involves a proxy or kubectl: the peer may well be running then. */
export function chooseUnreachablePeerHint(statuses: readonly PeerStatus[], fallback: string): string {
  const specific = statuses.find(
    ({ fault, peer: { settings } }) =>
      fault?.code === 'server-identity' ||
      (settings.pod ?? settings.proxy ?? settings.ignoredProxyVariable) !== undefined,
  );
  return specific?.fault?.hint ?? fallback;
}

const describeCheckedPeers = (statuses: readonly PeerStatus[]): string =>
  statuses.some(({ seal }) => seal === undefined) ? 'the responding peers' : 'all peers';

/** Checks that all responding peers run the same product and version. */
export function checkSameVersion(statuses: readonly PeerStatus[]): PreflightFinding[] {
  const versions = new Set(
    statuses.flatMap(({ seal }) => (seal === undefined ? [] : [`${seal.flavour} ${seal.version}`])),
  );
  if (versions.size === 0) return [];
  const hidden = statuses.filter(({ seal }) => seal?.version === '');
  if (hidden.length > 0) {
    const names = hidden.map(({ peer }) => peer.name).join(', ');
    const mismatches = checkSameVersion(statuses.filter((one) => !hidden.includes(one))).filter(isErrorFinding);
    return [
      ...mismatches,
      preflightNotice('version', `Not checked whether all peers run the same version: it is hidden on ${names}.`),
    ];
  }
  const list = [...versions].sort().join(', ');
  return versions.size === 1
    ? [passedCheck('version', `${describeCheckedPeers(statuses)} run the same version: ${list}`)]
    : [
        failedCheck(
          'version',
          `the peers run different versions: ${list}`,
          'Upgrade all peers to the same version first.',
        ),
      ];
}

/** Checks that the peers' clocks agree with this machine's, and therefore with each other. */
export function checkClockSkew(statuses: readonly PeerStatus[], policy: CeremonyPolicy): PreflightFinding[] {
  const limitMs = policy['largest-clock-skew-seconds'] * 1000;
  const withoutTime = statuses.filter(({ health }) => health !== undefined && health.serverTime === undefined);
  if (withoutTime.length > 0) {
    const names = withoutTime.map(({ peer }) => peer.name).join(', ');
    return [
      failedCheck(
        'clock',
        `cannot check the clocks: no time is reported by ${names}`,
        'Compare the clocks of this machine and the peers manually, then use --accept clock.',
      ),
    ];
  }
  const skews = statuses.flatMap(({ peer, health }) => {
    const skew = computeClockSkewMs(health);
    return skew === undefined ? [] : [{ name: peer.name, skew }];
  });
  const skewed = skews.filter(({ skew }) => Math.abs(skew) > limitMs);
  if (skews.length === 0) return [];
  if (skewed.length === 0)
    return [
      passedCheck(
        'clock',
        `${skews.length < statuses.length ? 'the clocks of the responding peers' : 'clocks'} agree within ${limitMs / 1000} s`,
      ),
    ];
  return skewed.map(({ name, skew }) =>
    failedCheck(
      'clock',
      `the clock of ${name} is ${Math.round(Math.abs(skew) / 1000)} s ${skew > 0 ? 'ahead of' : 'behind'} this machine's`,
      'Synchronise this machine and the peers with NTP: record timestamps and token lifetimes depend on their clocks.',
    ),
  );
}

/** Checks that the threshold meets the policy's minimum in quorate.yaml. */
export function checkThresholdPolicy(shares: number, threshold: number, policy: CeremonyPolicy): PreflightFinding[] {
  const smallest = policy['smallest-threshold'];
  return threshold >= smallest
    ? [passedCheck('threshold', `threshold ${threshold} of ${shares}`)]
    : [
        failedCheck(
          'threshold',
          `the threshold ${threshold} is below the policy's minimum of ${smallest}`,
          'Raise the threshold in the ceremony script; the minimum is policy.smallest-threshold in quorate.yaml.',
        ),
      ];
}

const LEADER_CHECK_ROUNDS = 3;

/**
 * Runs the checks for an unsealed cluster with the administrator's token on the active node: the lock is free, no peer
 * has an operation in progress, and the checks in `extraChecks` pass. A missing active node or a failed login is returned as
 * the only finding. Changes nothing.
 */
export async function runAuthenticatedChecks(
  run: PreflightContext,
  statuses: readonly PeerStatus[],
  extraChecks?: (session: PeerSession) => Promise<readonly PreflightFinding[]>,
): Promise<readonly PreflightFinding[]> {
  const active =
    statuses.find(({ state }) => state === 'active')?.peer ?? (await waitForActivePeer(run, hasUnsealedStandby));
  if (active === undefined) {
    return [
      failedCheck('leader', 'the cluster has no active node', 'Unseal the cluster. Run quorate status for details.'),
    ];
  }
  let session: PeerSession;
  try {
    session = await run.login(active);
  } catch (error) {
    rethrowUnexpected(error);
    const fix = error.hint ?? 'Correct the auth settings in quorate.yaml.';
    return [failedCheck('login', error.message, fix)];
  }
  try {
    return [
      await checkCeremonyLock(session),
      ...(await checkNoPendingOperations(run)),
      ...((await extraChecks?.(session)) ?? []),
    ];
  } finally {
    session.close();
  }
}

const NO_ACTIVE_NODE = 'none';

/** Checks that the peers repeatedly report the same active node, which they do not behind a load balancer. */
export async function checkSingleLeader(run: PreflightContext): Promise<PreflightFinding[]> {
  await waitForActivePeer(run, hasUnsealedStandby);
  const seen = new Set<string>();
  for (let round = 0; round < LEADER_CHECK_ROUNDS; round += 1) {
    // Over a kept-alive connection, a load balancer would be indistinguishable from the peer that it chose.
    for (const peer of run.cluster.peers) peer.reconnect();
    const statuses = await fetchClusterStatus(run);
    const active = statuses.filter(({ state }) => state === 'active').map(({ peer }) => peer.name);
    const reportedLeaders = new Set(statuses.flatMap(({ leader }) => leader?.leaderAddress ?? []));
    seen.add(
      `${active.join(' and ') || NO_ACTIVE_NODE}${reportedLeaders.size > 1 ? `, but the peers report the leaders ${[...reportedLeaders].sort().join(' and ')}` : ''}`,
    );
  }
  const [first = ''] = seen;
  const hasSingleLeader = seen.size === 1 && run.cluster.peers.some(({ name }) => name === first);
  if (hasSingleLeader) return [passedCheck('leader', `${first} is the active node`)];
  if (seen.size === 1 && first === NO_ACTIVE_NODE) {
    const fix = 'Run quorate status. If the peers are sealed, run quorate unseal.';
    return [failedCheck('leader', 'no peer is the active node', fix)];
  }
  return [
    failedCheck(
      'leader',
      `the peers do not agree on one active node: ${[...seen].join('; ')}`,
      'Check that each address in quorate.yaml points to a single peer, not a load balancer, and that one peer is active.',
    ),
  ];
}
