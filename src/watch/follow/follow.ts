import { setTimeout as pause } from 'node:timers/promises';
import type { Alert, Finding } from '../finding.ts';
import type { Advice, Source } from '../rule.ts';
import { type Judges, Watcher } from '../watcher.ts';
import { LogFile } from './log-file.ts';
import { readState, writeState } from './state-file.ts';

/** Between two looks at the logs, in milliseconds. */
const PACE = 500;
/** Without an alert the state is written this often: what was read since is read again after a crash, and told once. */
const SAVE_EVERY = 10_000;
/** A rotation leaves no log at the path for a moment. */
const GRACE = 10_000;

/** `tell` gets every alert once; the state is written after it has returned. */
interface Followed extends Judges {
  readonly logs: readonly Source[];
  readonly stateFile: string;
  /** Called whenever the logs were looked at, unless its last call goes on still. */
  readonly beside?: readonly Beside[];
  readonly signal: AbortSignal;
}

/** Work that does not hold up the logs. It handles its own errors. @param now in milliseconds since 1970. */
export type Beside = (watcher: Watcher, now: number) => Promise<void>;

/** Follows logs until the signal comes. @throws QuorateError `file-invalid`, and as files do. */
export async function follow({ logs, stateFile, beside = [], signal, ...judges }: Followed): Promise<void> {
  const state = await readState(stateFile);
  const unsaved = { alerts: false };
  const tell = (alert: Alert): void => {
    judges.tell(alert);
    unsaved.alerts = true;
  };
  const watcher = new Watcher({ ...judges, tell }, state);
  const busy = new Set<Beside>();
  const files = logs.map((source) => ({
    source,
    file: new LogFile(source.log, state?.logs[source.log], Date.now()),
    gone: 0,
  }));
  let saved = 0;
  const save = async (): Promise<void> => {
    unsaved.alerts = false;
    saved = Date.now();
    const memory = files.map(({ source, file }) => [source.log, file.save()] as const);
    await writeState(stateFile, { ...watcher.save(), logs: { ...state?.logs, ...Object.fromEntries(memory) } });
  };
  const isOver = (): boolean => signal.aborted;
  try {
    await save();
    for (let isFirst = true; !isOver(); isFirst = false) {
      for (const one of files) {
        const { source, file } = one;
        for (let found = await file.next(Date.now()); found !== undefined; found = await file.next(Date.now())) {
          for (const timed of found) watcher.see(timed, source);
          if (unsaved.alerts) await save();
          if (isOver()) break;
        }
        const now = Date.now();
        const { state: standing } = file;
        if (standing === 'there') {
          if (one.gone !== 0 || isFirst) watcher.resolve(GONE.rule, source.log, now);
          one.gone = 0;
        } else if (one.gone === 0) {
          one.gone = now;
        } else if (now - one.gone > GRACE) {
          watcher.report(goneFinding(source, standing, now));
          one.gone = Infinity;
        }
        if (file.takeLost()) watcher.report(lostFinding(source, now));
        const damaged = file.takeUnreadable();
        if (damaged > 0) watcher.report(damagedFinding(source, damaged, now));
      }
      for (const work of beside.filter((one) => !busy.has(one))) {
        busy.add(work);
        void work(watcher, Date.now()).finally(() => busy.delete(work));
      }
      watcher.pass(Date.now());
      if (unsaved.alerts || Date.now() - saved > SAVE_EVERY) await save();
      await pause(PACE, undefined, { signal }).catch(() => undefined);
    }
    await save();
  } finally {
    for (const { file } of files) file.close();
  }
}

const GONE: Advice = {
  rule: 'audit-log-missing',
  severity: 'critical',
  why: 'What the server does now is in no log that anybody can read.',
  next: 'Send SIGHUP to the server, so that it opens the file anew, and find out who removed it. For a Vault standby that was never active, create the file empty.',
};
const GAP: Advice = {
  rule: 'audit-gap',
  severity: 'critical',
  why: 'Nobody can say what happened in the lines that are missing, and whoever hides something begins with the log.',
  next: 'Find out who changed or removed the file. Other copies, on the log host or in a backup, may have the lines.',
  quiet: 3600,
};

function goneFinding({ log }: Source, state: string, at: number): Finding {
  const what = state === 'deleted' ? `${log} was deleted; the server may write on into it` : `there is no ${log}`;
  return { ...GONE, subject: log, what, at };
}

const lostFinding = ({ log }: Source, at: number): Finding => ({
  ...GAP,
  subject: log,
  what: `lines of ${log} are gone that were not read yet`,
  at,
});

const damagedFinding = ({ log }: Source, count: number, at: number): Finding => ({
  ...GAP,
  subject: `${log} damaged`,
  what: `${log} has damaged lines: ${count}`,
  at,
});
