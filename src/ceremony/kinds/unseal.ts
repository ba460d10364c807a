import { isQuorateError, QuorateError } from '../../core/errors.ts';
import type { Peer } from '../../vault/cluster/peer.ts';
import type { CeremonyKind, CeremonyContext, CeremonyStep } from '../engine/ceremony-kind.ts';
import { chooseUnreachablePeerHint, checkClockSkew, checkSameVersion } from '../preflight/common-checks.ts';
import { countShares } from '../../ceremony-protocol/roster/schema.ts';
import { formatUninitialisedPeerHint, formatRemovedPeerHint } from '../cluster/diagnose-cluster.ts';
import {
  describePeerState,
  isPeerUnsealed,
  type PeerStatus,
  fetchPeerStatuses,
} from '../../ceremony-protocol/cluster/peer-status.ts';
import { assertSameClusterId } from '../unseal/verify-cluster-id.ts';
import { selectPeersToUnseal, waitForNamespaceStandbys } from '../unseal/select-peers.ts';
import {
  type UnsealFailure,
  prefixWithPeerName,
  type SealedPeer,
  type ShareCountCheck,
} from '../unseal/peer-unseal-state.ts';
import { unsealPeers } from '../unseal/unseal-peers.ts';
import { RAFT_JOIN_TIMEOUT_MS } from '../unseal/wait-for-peers.ts';
import { joinUninitialisedPodsToRaft } from './init/join-kubernetes-pods-to-raft.ts';
import { printAutoUnsealNotice, autoUnsealFailedError } from './unseal/auto-unseal.ts';
import { areNamespacesUnsealed, unsealNamespaces } from './unseal/namespaces.ts';
import { type PreflightFinding, passedCheck } from '../preflight/findings.ts';
import { getCurrentShareSet } from '../quorum/share-set.ts';
import { isErrorFinding } from '../../core/diagnostic-finding.ts';
import { type UnsealScript, UNSEAL_FORMAT } from '../../ceremony-protocol/scripts/unseal.ts';

/**
 * Unseals every sealed peer. An unreachable or mismatched peer does not block the others: the ceremony reports the
 * remaining peers and stays incomplete (exit 3) until all are unsealed.
 */
export const unsealCeremony: CeremonyKind<UnsealScript> = {
  ...UNSEAL_FORMAT,
  async preflight(script, { cluster, policy, signal }) {
    const statuses = await fetchPeerStatuses(selectPeers(script, cluster.peers), { signal });
    const unreachable = statuses.filter(({ state }) => state === 'unreachable');
    const reasons = unreachable
      .map((status) => prefixWithPeerName(status.peer.name, describePeerState(status)))
      .join('; ')
      .slice(0, 360);
    const count = `${statuses.length - unreachable.length} of ${statuses.length} peers are reachable`;
    return [
      unreachable.length < statuses.length
        ? passedCheck('reachable', unreachable.length === 0 ? count : `${count}; ${reasons}`)
        : {
            code: 'reachable',
            severity: 'error',
            message: reasons,
            fix: chooseUnreachablePeerHint(
              unreachable,
              'Start the servers, or correct their addresses, CA or certificate pins.',
            ),
            ...(unreachable.every(({ fault }) => fault?.code === 'server-identity')
              ? { error: 'server-identity' }
              : {}),
          },
      ...[...checkSameVersion(statuses), ...checkClockSkew(statuses, policy)].map(downgradeFinding),
    ];
  },

  remoteNeeds: (_script, seal) => (seal?.type === 'shamir' ? { usesRoster: true } : undefined),

  steps: (script): readonly CeremonyStep[] => [collectStep(script)],
};

/**
 * Downgrades an error finding to a recorded remark. A cluster must also be unsealable in the middle of an upgrade or
 * with clock skew.
 */
function downgradeFinding(finding: PreflightFinding): PreflightFinding {
  return !isErrorFinding(finding) ? finding : passedCheck(finding.code, `${finding.message}; unsealing continues`);
}

function collectStep(script: UnsealScript): CeremonyStep {
  return {
    id: 'collect',
    title:
      script.namespace === undefined
        ? 'submit each unseal key share to every sealed peer until all are unsealed; then unseal the namespaces'
        : `submit shares to the active node until ${script.namespace} is unsealed; the standbys follow`,
    who: 'custodians',
    async done(run) {
      const statuses = await fetchPeerStatuses(selectPeers(script, run.cluster.peers), { signal: run.signal });
      const allUnsealed = statuses.every(isPeerUnsealed);
      return allUnsealed && (await areNamespacesUnsealed(run, selectNamespaces(script, run)));
    },
    async run(run) {
      const peers = selectPeers(script, run.cluster.peers);
      for (const { message } of (await joinUninitialisedPodsToRaft(run, peers)).failures)
        run.people.say(`  ${message}`);
      const failures = await unsealSelectedPeers(run, peers, script);
      // Namespaces can be reached only through an unsealed peer.
      const namespaces = failures.length < peers.length ? selectNamespaces(script, run) : [];
      const namespaceFailures = await unsealNamespaces(run, namespaces, (namespaceRun) =>
        unsealSelectedPeers(namespaceRun, namespaceRun.cluster.peers, script),
      );
      if (failures.length > 0) {
        const empty = (await fetchPeerStatuses(peers, { signal: run.signal })).filter(isEmpty);
        throw stillSealedError(run, [...failures, ...namespaceFailures], {
          open: peers.length - failures.length,
          peers: peers.length,
          empty,
        });
      }
      if (namespaceFailures.length > 0) throw namespacesSealedError(namespaceFailures);
    },
  };
}

/** Returns the namespaces to unseal after the cluster. A script that names peers has none by default. */
function selectNamespaces(script: UnsealScript, run: CeremonyContext): readonly string[] {
  if (script.namespace !== undefined || run.enter === undefined) return [];
  return script.namespaces ?? (script.peers === undefined ? (run.cluster.namespaces ?? []) : []);
}

/**
 * Unseals `peers`.
 * @returns the peers that are not unsealed, each with the reason.
 */
async function unsealSelectedPeers(
  run: CeremonyContext,
  peers: readonly Peer[],
  script: UnsealScript,
): Promise<readonly UnsealFailure[]> {
  const statuses = await fetchPeerStatuses(peers, { signal: run.signal });
  const { sealed, away } = await selectPeersToUnseal(run, statuses);
  await assertInitialised(run, statuses);
  assertUnsealable(statuses, sealed);
  assertClusterIdMatchesRoster(sealed, run.roster);
  const wants = createShareCountCheck(sealed, run.roster, { unlistedShare: script['unlisted-share'] });
  const mismatched = sealed.flatMap(({ peer, seal }) => {
    const why = wants(seal);
    return why === undefined ? [] : [{ peer, why, otherShares: true }];
  });
  const autoUnsealPeers = sealed.filter(({ seal }) => seal.type !== 'shamir');
  if (autoUnsealPeers.length > 0) printAutoUnsealNotice(run, autoUnsealPeers);
  const failures = await unsealPeers(
    run,
    sealed.filter(({ seal }) => wants(seal) === undefined),
    {
      set: getCurrentShareSet(run, 'the shares'),
      unlistedShare: script['unlisted-share'] || 'doubted',
      absent: [...mismatched, ...away],
      wants,
    },
  ).catch((error: unknown) => {
    // In a non-interactive run, report the seal failure rather than the missing terminal.
    throw autoUnsealPeers.length > 0 && isQuorateError(error, 'terminal-needed')
      ? autoUnsealFailedError(autoUnsealPeers)
      : error;
  });
  const stillSealedAutoPeers = autoUnsealPeers.filter(({ peer }) =>
    failures.some((one) => one.peer === peer.name && one.otherShares !== true),
  );
  if (stillSealedAutoPeers.length > 0) throw autoUnsealFailedError(stillSealedAutoPeers, failures);
  const lagging = failures.length > 0 ? [] : await waitForNamespaceStandbys(run, RAFT_JOIN_TIMEOUT_MS);
  await assertSameClusterId(run, peers, run.roster?.['cluster-id']);
  return [...failures, ...lagging];
}

/**
 * Compares cluster IDs with the roster. A sealed namespace reports its ID; a sealed server does not.
 * @throws QuorateError `cluster-mismatch`.
 */
function assertClusterIdMatchesRoster(sealed: readonly SealedPeer[], roster: CeremonyContext['roster']): void {
  const id = roster?.['cluster-id'];
  for (const { peer, seal } of sealed) {
    if (id === undefined || seal.clusterId === undefined || seal.clusterId === id) continue;
    throw new QuorateError(
      'cluster-mismatch',
      `${peer.name} has a different cluster id than the roster: ${seal.clusterId}`,
      {
        hint: 'The namespace was deleted and recreated, or the roster is for a different one. Use the shares issued when it was created.',
      },
    );
  }
}

const isEmpty = ({ state }: PeerStatus): boolean => state === 'uninitialised';

/**
 * Throws if no reachable peer has data. A server that lost its disk looks like a new one, and initialising it would
 * create a second cluster, so the hint advises init only if there is no roster and no other peer has data.
 * @throws QuorateError `not-initialised`.
 */
async function assertInitialised(run: CeremonyContext, statuses: readonly PeerStatus[]): Promise<void> {
  const reachable = statuses.filter(({ state }) => state !== 'unreachable');
  if (reachable.length === 0 || !reachable.every(isEmpty)) return;
  if (reachable.some(({ peer }) => peer.namespace !== '')) {
    throw new QuorateError('not-initialised', 'the namespace does not exist: there is nothing to unseal', {
      hint: 'Initialise it with: quorate init SCRIPT.',
    });
  }
  const allStatuses = await fetchPeerStatuses(run.cluster.peers, { signal: run.signal });
  if (run.roster === undefined && allStatuses.every(({ seal }) => seal?.initialised !== true)) {
    throw new QuorateError('not-initialised', 'the cluster is not initialised: there is nothing to unseal', {
      hint: 'Initialise it with: quorate init SCRIPT.',
    });
  }
  const names = reachable.map(({ peer }) => peer.name).join(', ');
  throw new QuorateError('not-initialised', `no data on ${names}, although this cluster was initialised before`, {
    hint: `${formatJoinHint(reachable)}The commands for joining a peer are in docs/recovery.md.`,
  });
}

/** Returns the hint for joining uninitialised peers, which they must do before they can be unsealed. */
function formatJoinHint(empty: readonly PeerStatus[]): string {
  return empty.length === 0 ? '' : `${formatUninitialisedPeerHint(empty.map(({ peer }) => peer.name))} `;
}

/** @throws QuorateError `not-ready` during a seal migration, `cluster-mismatch` for a mix of Vault and OpenBao. */
function assertUnsealable(statuses: readonly PeerStatus[], sealed: readonly SealedPeer[]): void {
  const reachable = statuses.filter(({ state }) => state !== 'unreachable');
  const migrating = sealed.filter(({ seal }) => seal.migration);
  if (migrating.length > 0) {
    const names = migrating.map(({ peer }) => peer.name).join(', ');
    throw new QuorateError('not-ready', `a seal migration is waiting for shares on ${names}`, {
      hint: 'If quorate began the migration, resume its ceremony: quorate ceremony records lists it. Finish one that was begun by hand with `operator unseal -migrate`. If no migration is intended, restore the previous seal configuration, restart the server and run quorate unseal.',
    });
  }
  const flavours = new Set(reachable.flatMap(({ seal }) => (seal === undefined ? [] : [seal.flavour])));
  if (flavours.size > 1) {
    throw new QuorateError(
      'cluster-mismatch',
      `the peers run different products: ${[...flavours].sort().join(' and ')}`,
      {
        hint: 'Vault and OpenBao peers cannot form one cluster. Check the addresses in quorate.yaml, or select the right peers with --peer.',
      },
    );
  }
}

/**
 * Creates a check of a peer's share count and threshold, the only values available for comparison: a sealed peer does
 * not report its cluster ID. They must match the roster or, without one, the other peers. With `unlistedShare` the
 * roster may predate a rotation, so agreement among the peers is enough.
 * @returns a function that describes a mismatch, or returns undefined.
 * @throws QuorateError `cluster-mismatch` if there is no roster and the peers disagree.
 */
export function createShareCountCheck(
  sealed: readonly SealedPeer[],
  roster: CeremonyContext['roster'],
  { unlistedShare }: { readonly unlistedShare: boolean },
): ShareCountCheck {
  const formatCounts = (threshold: number, shares: number): string => `${threshold} of ${shares}`;
  const reportedCounts = new Set(sealed.map(({ seal }) => formatCounts(seal.threshold, seal.shares)));
  if (roster === undefined && reportedCounts.size > 1) {
    throw new QuorateError(
      'cluster-mismatch',
      `the peers report different thresholds or share counts: ${[...reportedCounts].sort().join(', ')}`,
      {
        hint: 'Without a roster, quorate cannot tell which threshold is correct. Unseal one peer at a time with --peer.',
      },
    );
  }
  const followsPeers = roster === undefined || (unlistedShare && reportedCounts.size === 1);
  const expected = followsPeers ? [...reportedCounts][0] : formatCounts(roster.threshold, countShares(roster));
  return ({ threshold, shares }) => {
    const reported = formatCounts(threshold, shares);
    if (expected === undefined || reported === expected) return undefined;
    return `expects ${reported} shares, not ${expected}, so none were sent`;
  };
}

function selectPeers(script: UnsealScript, peers: readonly Peer[]): readonly Peer[] {
  const names = script.peers;
  if (names === undefined) return peers;
  const unknown = names.filter((name) => !peers.some((peer) => peer.name === name));
  if (unknown.length > 0) {
    throw new QuorateError('cluster-unknown', `unknown peer: ${unknown.join(', ')}`, {
      hint: `The cluster's peers are: ${peers.map((peer) => peer.name).join(', ')}.`,
    });
  }
  return peers.filter((peer) => names.includes(peer.name));
}

/**
 * A sealed peer reports the share count and threshold that it read when it started or was last leader (OpenBao 2.7.2).
 * After a rotation changes them, they are stale until a restart, even if the peer already has the new keys.
 */
function formatStaleConfigHint(failures: readonly UnsealFailure[]): string {
  const mismatched = failures.filter(({ otherShares }) => otherShares === true).map(({ peer }) => peer);
  if (mismatched.length === 0) return '';
  const servers = mismatched.length === 1 ? 'its server' : 'their servers';
  return (
    `If the shares were rotated since ${mismatched.join(', ')} started, restart ${servers} first. ` +
    'If the shares were rotated and the roster was not updated, resume that rotation, or use --unlisted-share. ' +
    '--unlisted-share also accepts the earlier shares that a restored snapshot needs. '
  );
}

function stillSealedError(
  { cluster }: CeremonyContext,
  failures: readonly UnsealFailure[],
  { open, peers, empty }: { readonly open: number; readonly peers: number; readonly empty: readonly PeerStatus[] },
): QuorateError {
  const { namespace } = cluster;
  const removed = failures.filter(({ cause }) => cause === 'removed').map(({ peer }) => peer);
  const rest = failures.filter(({ peer }) => !removed.includes(peer));
  const clusterPeers = rest.filter(({ peer }) => cluster.peers.some(({ name }) => name === peer));
  const flags = open === 0 ? '' : clusterPeers.map(({ peer }) => ` --peer ${peer}`).join('');
  const command = namespace === undefined ? `quorate unseal${flags}` : `quorate unseal --namespace ${namespace}`;
  const hints = [
    ...(removed.length === 0 ? [] : [formatRemovedPeerHint(removed)]),
    ...(rest.length === 0
      ? []
      : [
          `${formatJoinHint(empty)}${formatStaleConfigHint(clusterPeers)}When the remaining ${rest.length === 1 ? 'peer is' : 'peers are'} ready, run: ${command}`,
        ]),
  ];
  return new QuorateError(
    'sealed',
    namespace !== undefined && failures.some(({ peer }) => peer === namespace)
      ? formatUnsealFailures(failures)
      : `${open} of ${peers} peers are unsealed; ${formatUnsealFailures(failures)}`,
    { hint: hints.join(' ') },
  );
}

function namespacesSealedError(failures: readonly UnsealFailure[]): QuorateError {
  const [first, ...more] = new Set(failures.map(({ peer }) => peer));
  return new QuorateError('sealed', `the cluster is unsealed; ${formatUnsealFailures(failures)}`, {
    hint: `When the namespace custodians are available, run: quorate unseal${more.length === 0 ? ` --namespace ${first ?? ''}` : ''}`,
  });
}

function formatUnsealFailures(failures: readonly UnsealFailure[]): string {
  return failures.map((one) => prefixWithPeerName(one.peer, one.why)).join('; ');
}
