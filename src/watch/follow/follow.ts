import { setTimeout as pause } from 'node:timers/promises';
import { findDeletedLogs } from '../deleted-logs.ts';
import type { Alert } from '../finding.ts';
import {
  MISSING_LOG_ADVICE,
  createLostLogLinesFinding,
  createMissingLogFinding,
  createUnreadableLogLinesFinding,
} from '../missing-log-alerts.ts';
import type { AuditLogSource } from '../rule.ts';
import { type WatcherOptions, AuditLogWatcher } from '../watcher.ts';
import { LogFileFollower } from './log-file.ts';
import { LogStreamFollower } from './log-stream.ts';
import { readWatchState, writeWatchState } from './state-file.ts';

/** Interval between reads of the logs. */
const POLL_INTERVAL_MS = 500;
/**
 * Interval for saving the state when there is no alert. After a crash, later entries are read again and alert only
 * once.
 */
const SAVE_INTERVAL_MS = 10_000;
/** During a rotation, the log is briefly missing. */
const MISSING_LOG_GRACE_MS = 10_000;
/** A log that never pauses must not starve the other logs and the checks of the servers. */
const MAX_TURN_MS = 1000;
/** Longer than a finding waits for a ceremony's record. */
const FLUSH_MS = 4500;

/** `tell` receives every alert once. The state is saved after it returns. */
interface FollowOptions extends WatcherOptions {
  /** A log with a `stream` is read from it; `log` is then only its name. */
  readonly logs: readonly (AuditLogSource & { readonly stream?: AsyncIterable<Buffer> })[];
  readonly stateFile: string;
  readonly warn?: (message: string) => void;
  /** Tasks started after each read of the logs, unless their previous run is still in progress. */
  readonly beside?: readonly WatchBackgroundTask[];
  readonly signal: AbortSignal;
}

/**
 * A task that runs without blocking log processing, and handles its own errors.
 * @param now milliseconds since 1970.
 */
export type WatchBackgroundTask = (watcher: AuditLogWatcher, now: number) => Promise<void>;

interface FollowedLog {
  readonly source: AuditLogSource;
  readonly reader: LogFileFollower | LogStreamFollower;
  /** When the log was first seen missing; 0 while it exists, and infinite once it was reported missing. */
  missingSince: number;
}

/**
 * Follows logs until `signal` is aborted or a stream ends.
 * @throws QuorateError `file-invalid`, and as files do.
 */
export async function followAuditLogs({
  logs,
  stateFile,
  warn,
  beside = [],
  signal,
  ...watcherOptions
}: FollowOptions): Promise<'stopped' | 'ended'> {
  const state = await readWatchState(stateFile);
  const unsaved = { alerts: false };
  const tell = (alert: Alert): void => {
    watcherOptions.tell(alert);
    unsaved.alerts = true;
  };
  const watcher = new AuditLogWatcher({ ...watcherOptions, tell }, state);
  const running = new Set<WatchBackgroundTask>();
  const deleted = findDeletedLogs(logs.flatMap(({ log, stream }) => (stream === undefined ? [log] : [])));
  const followed = logs.map(({ stream, ...source }): FollowedLog => {
    const { log } = source;
    const reader =
      stream === undefined
        ? new LogFileFollower(log, state?.logs[log], Date.now(), deleted.get(log))
        : new LogStreamFollower(log, stream);
    // An alert from before a restart is resolved if the log is back.
    return { source, reader, missingSince: Date.now() };
  });
  const files = followed.flatMap(({ reader }) => (reader instanceof LogFileFollower ? [reader] : []));
  let savedAt = 0;
  let wasSaved = true;
  const save = async (): Promise<void> => {
    unsaved.alerts = false;
    savedAt = Date.now();
    const positions = Object.fromEntries(files.map((file) => [file.path, file.save()]));
    const isSaved = await writeWatchState(stateFile, { ...watcher.save(), logs: { ...state?.logs, ...positions } });
    if (wasSaved && !isSaved) warn?.('the state is too large to save, so a restart may repeat alerts');
    wasSaved = isSaved;
  };
  const startBackgroundTasks = (now: number): void => {
    for (const task of beside.filter((one) => !running.has(one))) {
      running.add(task);
      void task(watcher, now).finally(() => running.delete(task));
    }
  };
  /** @returns whether the log has more entries. */
  const readTurn = async ({ source, reader }: FollowedLog): Promise<boolean> => {
    for (const deadline = Date.now() + MAX_TURN_MS; Date.now() < deadline && !signal.aborted;) {
      const entries = await reader.next(Date.now());
      if (entries === undefined) return false;
      const now = Date.now();
      for (const timed of entries) watcher.see(timed, source, now);
      if (unsaved.alerts) await save();
    }
    return true;
  };
  const hasEnded = (): boolean => followed.some(({ reader }) => reader.state === 'ended');
  try {
    await save();
    while (!signal.aborted) {
      let hasMore = false;
      for (const log of followed) hasMore = (await readTurn(log)) || hasMore;
      const isLast = hasEnded();
      for (const log of followed) checkLog(log, watcher, Date.now());
      if (isLast) break;
      startBackgroundTasks(Date.now());
      watcher.pass(Date.now());
      if (unsaved.alerts || Date.now() - savedAt > SAVE_INTERVAL_MS) await save();
      await pause(hasMore ? 0 : POLL_INTERVAL_MS, undefined, { signal }).catch(() => undefined);
    }
    const isEnded = hasEnded() && !signal.aborted;
    if (isEnded) {
      watcher.finish();
      // Findings that wait for a ceremony's record, and alerts that wait for the Alertmanager, still have to go out.
      for (const deadline = Date.now() + FLUSH_MS; Date.now() < deadline;) {
        startBackgroundTasks(Date.now());
        await pause(POLL_INTERVAL_MS);
      }
    }
    await save();
    return isEnded ? 'ended' : 'stopped';
  } finally {
    for (const file of files) file.close();
  }
}

/** Reports a log that is missing, or that has lines which cannot be evaluated. */
function checkLog(followed: FollowedLog, watcher: AuditLogWatcher, now: number): void {
  const { reader } = followed;
  const { log } = followed.source;
  if (reader.takeLost()) watcher.report(createLostLogLinesFinding(log, now));
  const unreadable = reader.takeUnreadable();
  if (unreadable > 0) watcher.report(createUnreadableLogLinesFinding(log, unreadable, now));
  const { state } = reader;
  if (state === 'there') {
    if (followed.missingSince !== 0) watcher.resolve(MISSING_LOG_ADVICE.rule, log, now);
    followed.missingSince = 0;
  } else if (state === 'ended' || (followed.missingSince !== 0 && now - followed.missingSince > MISSING_LOG_GRACE_MS)) {
    watcher.report(createMissingLogFinding(log, state, now));
    followed.missingSince = Infinity;
  } else if (followed.missingSince === 0) {
    followed.missingSince = now;
  }
}
