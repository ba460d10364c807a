import { omitUndefined } from '../core/omit-undefined.ts';
import {
  describePeerState,
  isLeaderless,
  isPeerUnsealed,
  fetchPeerStatuses,
} from '../ceremony-protocol/cluster/peer-status.ts';
import type { Peer } from '../vault/cluster/peer.ts';
import type { CeremonyRecordMatcher } from './match-ceremony-records.ts';
import type { WatchBackgroundTask } from './follow/follow.ts';
import type { RekeyPoller } from './rekey-poller.ts';
import type { AlertRuleTemplate } from './rule.ts';

/** Interval between status polls. */
const POLL_INTERVAL_MS = 5000;
const STATUS_TIMEOUT_MS = 5000;
/** An election takes seconds, and so does the restart of a server. */
const OUTAGE_GRACE_MS = 20_000;
/** Allows for clock differences and slow unsealing. */
const RECENT_UNSEAL_MS = 120_000;
/** How far the clock of the machine that ran a ceremony may be behind. */
const MAX_CLOCK_SKEW_MS = 10_000;

const SEALED: AlertRuleTemplate = {
  rule: 'sealed',
  severity: 'critical',
  why: 'A sealed server serves no requests. A server is sealed after a restart, or when an operator seals it.',
  next: 'If this is not planned maintenance, find the cause. Then unseal the server: quorate unseal.',
};
const UNSEALED: AlertRuleTemplate = {
  rule: 'unsealed',
  severity: 'warning',
  why: 'Unsealing requires a threshold of unseal key shares, and is not written to the audit log.',
  next: 'Ask the custodians whether they submitted their shares. If they did not, rotate the shares: quorate rotate-root-key.',
};
const UNREACHABLE: AlertRuleTemplate = {
  rule: 'unreachable',
  severity: 'warning',
  why: 'An unreachable server cannot be monitored, and a cluster that loses its Raft quorum stops.',
  next: 'Check the server and its network connection.',
};
const LEADERLESS: AlertRuleTemplate = {
  rule: 'no-leader',
  severity: 'critical',
  releasedWhat: 'no server leads',
  why: 'Without an active node the cluster accepts no writes: logins, new credentials and ceremonies fail.',
  next: 'Run quorate status to find the missing servers, and bring them back online. Do not seal or restart the others.',
};

/**
 * Creates a task that polls the peers' seal and leader status, which audit logs do not show.
 * @param rekeys receives the peers' statuses, to find the active node.
 * @param ceremonies the ceremony records; unseals recorded there raise no alert.
 */
export function createSealStatusMonitor(
  peers: readonly Peer[],
  signal: AbortSignal,
  rekeys: Pick<RekeyPoller, 'meet'>,
  ceremonies?: Pick<CeremonyRecordMatcher, 'knows' | 'lastUnseal'>,
): WatchBackgroundTask {
  let nextPollAt = 0;
  /** The start time of each problem, by rule and subject. */
  const problemStarts = new Map<string, number>();
  /** The sealed peers, each with the nonce of its unseal attempt. */
  const sealedNonces = new Map<string, string>();
  /**
   * When each peer was last seen changing from sealed to unsealed. An earlier ceremony does not explain a later unseal.
   */
  const lastUnsealAt = new Map<string, number>();
  /**
   * When each peer was last seen unsealed, even if it was never seen sealed: a restart can finish between two polls.
   */
  const lastSeenUnsealedAt = new Map<string, number>();
  return async (watcher, now) => {
    if (now < nextPollAt || signal.aborted) return;
    nextPollAt = now + POLL_INTERVAL_MS;
    const statuses = await fetchPeerStatuses(peers, { timeout: STATUS_TIMEOUT_MS, signal }).catch(() => []);
    const report = (advice: AlertRuleTemplate, subject: string, what: string, quiet?: number): void => {
      watcher.report({ ...advice, subject, what, at: now, ...omitUndefined({ quiet }) });
    };
    /** Reports a problem once it has lasted for the grace period, and resolves it when it ends. */
    const trackProblem = (
      advice: AlertRuleTemplate,
      subject: string,
      what: string | undefined,
      graceMs: number,
    ): void => {
      const key = `${advice.rule} ${subject}`;
      if (what === undefined) {
        problemStarts.delete(key);
        watcher.resolve(advice.rule, subject, now);
        return;
      }
      const start = problemStarts.get(key) ?? now;
      problemStarts.set(key, start);
      if (now - start < graceMs || start === Infinity) return;
      report(advice, subject, what);
      problemStarts.set(key, Infinity);
    };
    for (const status of statuses) {
      const { peer, state, seal } = status;
      const { name } = peer;
      trackProblem(
        UNREACHABLE,
        name,
        state === 'unreachable' ? `${name}: ${describePeerState(status)}` : undefined,
        OUTAGE_GRACE_MS,
      );
      if (state === 'unreachable') continue;
      trackProblem(SEALED, name, state === 'sealed' ? `${name} is sealed` : undefined, 0);
      if (state === 'sealed') {
        sealedNonces.set(
          name,
          seal?.nonce === undefined || seal.nonce === '' ? (sealedNonces.get(name) ?? '') : seal.nonce,
        );
      } else if (sealedNonces.has(name)) {
        const nonce = sealedNonces.get(name) ?? '';
        sealedNonces.delete(name);
        // If all shares are submitted at once, the unseal finishes before a poll sees its nonce, so it is matched to a
        // ceremony by time. Only Shamir seals raise an alert: a server with auto-unseal unseals itself.
        const earliest = Math.max(
          lastUnsealAt.get(name) ?? 0,
          (lastSeenUnsealedAt.get(name) ?? 0) - MAX_CLOCK_SKEW_MS,
          now - RECENT_UNSEAL_MS,
        );
        lastUnsealAt.set(name, now);
        const isRecorded =
          ceremonies !== undefined &&
          (nonce === '' ? (await ceremonies.lastUnseal(name)) > earliest : await ceremonies.knows(nonce));
        if (seal?.type === 'shamir' && !isRecorded) {
          report(UNSEALED, name, `${name} was unsealed`, 3600);
        }
      }
      if (isPeerUnsealed(status)) lastSeenUnsealedAt.set(name, now);
    }
    rekeys.meet(statuses);
    if (statuses.length > 0)
      trackProblem(
        LEADERLESS,
        'cluster',
        isLeaderless(statuses) ? 'the cluster has no active node' : undefined,
        OUTAGE_GRACE_MS,
      );
  };
}
