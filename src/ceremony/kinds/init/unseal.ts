import { join } from 'node:path';
import { isQuorateError, QuorateError } from '../../../core/errors.ts';
import { readSecretFile } from '../../../core/files/files.ts';
import { isFailedCheckOverridden } from '../../preflight/findings.ts';
import { type CeremonyContext, overrideCeremonyContext, type CeremonyStep } from '../../engine/ceremony-kind.ts';
import {
  describePeerState,
  isPeerUnsealed,
  type PeerStatus,
  fetchClusterStatus,
} from '../../../ceremony-protocol/cluster/peer-status.ts';
import { assertSameClusterId } from '../../unseal/verify-cluster-id.ts';
import { selectPeersToUnseal, waitForNamespaceStandbys } from '../../unseal/select-peers.ts';
import { unsealPeers } from '../../unseal/unseal-peers.ts';
import { RAFT_JOIN_TIMEOUT_MS } from '../../unseal/wait-for-peers.ts';
import { getIssuedSharePath } from './initialise.ts';
import { unsealWhileJoiningPodsToRaft } from './join-kubernetes-pods-to-raft.ts';
import { buildInitialRoster } from './write-custodian-roster.ts';
import type { InitScript } from '../../../ceremony-protocol/scripts/init.ts';
import { pollUntil } from '../../../core/retry.ts';

/** Unseals every peer with the newly issued shares. */
export function unsealNewClusterStep(script: InitScript): CeremonyStep {
  return {
    id: 'unseal',
    title:
      script.namespace === undefined
        ? `${script.threshold} custodians unseal all peers, which must report the same cluster id`
        : `${script.threshold} custodians unseal the namespace on the active node; the standbys follow`,
    who: 'custodians',
    async done(run) {
      const statuses = await fetchClusterStatus(run);
      if (!statuses.every(isPeerUnsealed)) return false;
      // Unsealed is not enough: a ceremony that stopped on mismatched cluster IDs must stop again.
      await assertSameClusterId(run, run.cluster.peers);
      return true;
    },
    async run(run) {
      await unsealWhileJoiningPodsToRaft(run, () => unsealAll(run, script));
      await assertPodsUnsealed(run);
      await assertSameClusterId(run, run.cluster.peers);
    },
  };
}

async function unsealAll(run: CeremonyContext, script: InitScript): Promise<void> {
  const statuses = await fetchClusterStatus(run);
  const [first] = statuses;
  if (first?.seal !== undefined && first.seal.type !== 'shamir') {
    await waitForAutoUnseal(run);
    return;
  }
  assertShareCountsMatch(script, statuses);
  const { sealed } = await selectPeersToUnseal(run, statuses, { joining: true });
  const failures = await unsealPeers(
    script['insecure-plain-shares'] ? withPlainShares(run, script) : withIssuedShares(run, script),
    sealed,
    { set: { name: 'the shares', roster: buildInitialRoster(script, run, false) }, hold: true },
  ).catch(async (error: unknown) => {
    if (isQuorateError(error, 'shares-wrong')) await assertNoSeparateInit(run);
    throw error;
  });
  if (failures.length > 0) await assertNoSeparateInit(run);
  const remaining = failures.length > 0 ? failures : await waitForNamespaceStandbys(run, RAFT_JOIN_TIMEOUT_MS);
  if (remaining.length > 0) throw stillSealedError(remaining);
}

/** Throws if a pod is not unsealed, so that a pod that restarted after the preflight is not silently skipped. */
async function assertPodsUnsealed(run: CeremonyContext): Promise<void> {
  if (
    isFailedCheckOverridden(run, 'reachable') ||
    run.cluster.peers.every(({ settings }) => settings.pod === undefined)
  )
    return;
  const notUnsealed = (await fetchClusterStatus(run)).filter((one) => !isPeerUnsealed(one));
  if (notUnsealed.length > 0)
    throw stillSealedError(notUnsealed.map((one) => ({ peer: one.peer.name, why: describePeerState(one) })));
}

/** Returns a context whose share prompts name the custodians and their issued files in the record folder. */
function withIssuedShares(run: CeremonyContext, script: InitScript): CeremonyContext {
  const holders = script.custodians.map(({ name }) => name);
  const issued = new Map(holders.map((name) => [name, join(run.folder, getIssuedSharePath(script, name))]));
  const nextShare: CeremonyContext['people']['nextShare'] = (request) =>
    run.people.nextShare({ ...request, holders, issued });
  return overrideCeremonyContext(run, { people: { nextShare } });
}

/** Returns a context that reads plaintext shares from the record folder before prompting for any. */
function withPlainShares(run: CeremonyContext, script: InitScript): CeremonyContext {
  const files = script.custodians.map(({ name }) => ({
    name,
    file: join(run.folder, getIssuedSharePath(script, name)),
  }));
  const nextShare: CeremonyContext['people']['nextShare'] = async (request) => {
    const next = files.shift();
    if (next === undefined) return run.people.nextShare(request);
    return { text: await readSecretFile(next.file), who: next.name };
  };
  return overrideCeremonyContext(run, { people: { nextShare } });
}

/**
 * Throws if a sealed peer reports a different share count or threshold. Such a peer belongs to another cluster and must
 * not receive these shares.
 */
function assertShareCountsMatch(script: InitScript, statuses: readonly PeerStatus[]): void {
  const mismatched = statuses.filter(
    ({ state, seal }) => state === 'sealed' && (seal?.shares !== script.shares || seal.threshold !== script.threshold),
  );
  if (mismatched.length === 0) return;
  const names = mismatched.map(({ peer }) => peer.name).join(', ');
  const issuedCounts = `${script.threshold} of ${script.shares}`;
  throw new QuorateError(
    'cluster-mismatch',
    `${names} expects a different number of shares: this ceremony issued ${issuedCounts}`,
    { hint: formatSeparateInitHint(names) },
  );
}

function formatSeparateInitHint(names: string): string {
  return `It was initialised separately: stop ${names}, wipe its storage, start it so that it joins, and resume.`;
}

/**
 * Throws if the new shares unsealed the first peer but were rejected by another: that peer was initialised separately.
 */
async function assertNoSeparateInit(run: CeremonyContext): Promise<void> {
  const statuses = await fetchClusterStatus(run);
  const [first] = statuses;
  if (first === undefined || !isPeerUnsealed(first)) return;
  const rejectingPeers = new Set(
    run.events.flatMap((one) => (one.event === 'share.refused' && one.reason === 'shares-wrong' ? [one.peer] : [])),
  );
  const separatePeers = statuses.filter(({ peer, state }) => state === 'sealed' && rejectingPeers.has(peer.name));
  if (separatePeers.length === 0) return;
  const names = separatePeers.map(({ peer }) => peer.name).join(', ');
  throw new QuorateError(
    'cluster-mismatch',
    `the newly issued shares unseal ${first.peer.name} (cluster ${first.seal?.clusterId ?? 'unknown'}) but not ${names}`,
    { hint: formatSeparateInitHint(names) },
  );
}

async function waitForAutoUnseal(run: CeremonyContext): Promise<void> {
  const polling = { timeoutMs: RAFT_JOIN_TIMEOUT_MS, intervalMs: 500, signal: run.signal };
  const statuses = await run.people.progress('waiting for the peers to auto-unseal', () =>
    pollUntil(
      () => fetchClusterStatus(run),
      (results) => results.every(isPeerUnsealed),
      polling,
    ),
  );
  const waiting = statuses.filter((one) => !isPeerUnsealed(one));
  if (waiting.length === 0) return;
  throw stillSealedError(waiting.map((survey) => ({ peer: survey.peer.name, why: describePeerState(survey) })));
}

function stillSealedError(failures: readonly { readonly peer: string; readonly why: string }[]): QuorateError {
  return new QuorateError('not-ready', failures.map(({ peer, why }) => `${peer}: ${why}`).join('; '), {
    hint: "Fix the peer's problem, then resume the ceremony.",
  });
}
