import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { hostname } from 'node:os';
import { hasProcfs, IS_MACOS, runSystemTool } from './system.ts';

/* The process table: from /proc on Linux, and from ps(1) elsewhere. */

/** The fields that identify a process and its relatives. */
export interface ProcessEntry {
  readonly pid: number;
  readonly parent: number;
  readonly group: number;
  /** The session ID. macOS's ps shows none, so there it is the terminal's name or, failing that, the process group. */
  readonly session: number | string;
  /** The foreground process group of its terminal. */
  readonly foreground: number;
  /** Distinguishes processes that had the same PID: clock ticks since boot from `/proc`, seconds from ps. */
  readonly startTime: number;
}

interface CommandLine {
  readonly pid: number;
  /** The arguments, each followed by a NUL. ps loses argument boundaries, so its output counts as one argument. */
  readonly text: string;
  readonly hasArgument: (argument: string) => boolean;
}

const PS_COLUMNS = ['pid', 'ppid', 'pgid', 'tpgid', 'tty', 'state', 'lstart'].flatMap((name) => ['-o', `${name}=`]);

/** Returns undefined for a process that has exited (including a zombie) or is not visible. */
export function readProcess(pid: number | 'self'): ProcessEntry | undefined {
  if (hasProcfs()) return readStat(pid);
  return parsePsOutput(runSystemTool('ps', [...PS_COLUMNS, '-p', String(pid === 'self' ? process.pid : pid)]) ?? '')[0];
}

/** Returns undefined if the processes cannot be listed. */
export function listProcesses(): readonly ProcessEntry[] | undefined {
  if (hasProcfs()) {
    // A /proc mounted from another PID namespace shows different PIDs.
    return readStat('self')?.pid === process.pid ? listPids().flatMap((pid) => readStat(pid) ?? []) : undefined;
  }
  const entries = parsePsOutput(runSystemTool('ps', ['-A', ...PS_COLUMNS]) ?? '');
  return entries.some(({ pid }) => pid === process.pid) ? entries : undefined;
}

/** Returns undefined if the processes cannot be listed. */
export function listCommandLines(): readonly CommandLine[] | undefined {
  if (hasProcfs()) {
    return listPids().map((pid) => {
      const text = tryRead(() => readFileSync(`/proc/${pid}/cmdline`, 'utf8')) ?? '';
      return { pid, text, hasArgument: (argument) => text.split('\0').includes(argument) };
    });
  }
  const output = runSystemTool('ps', ['-A', '-ww', '-o', 'pid=', '-o', 'args=']);
  if (output === undefined) return undefined;
  return [...output.matchAll(/^ *(\d+) +(.*)$/gm)].map(([, pid, line = '']) => ({
    pid: Number(pid),
    text: `${line.trimEnd()}\0`,
    hasArgument: (argument) => ` ${line} `.includes(` ${argument} `),
  }));
}

/** Returns undefined for a process that has exited, or that this user may not inspect. */
export function readWorkingFolder(pid: number): string | undefined {
  if (hasProcfs()) return tryRead(() => readlinkSync(`/proc/${pid}/cwd`));
  return /^n(.*)$/m.exec(runSystemTool('lsof', ['-a', '-p', String(pid), '-d', 'cwd', '-Fn']) ?? '')?.[1];
}

/** Identifies the scope in which a PID is meaningful: this boot of this machine, and this container. */
export function getBootAndPidNamespaceId(): string {
  const scope = IS_MACOS
    ? runSystemTool('sysctl', ['-n', 'kern.bootsessionuuid'])?.trim()
    : tryRead(
        () => `${readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()} ${readlinkSync('/proc/self/ns/pid')}`,
      );
  return scope ?? `host ${hostname()}`;
}

/** Parses the columns `PS_COLUMNS`, and leaves out processes that have exited. */
export function parsePsOutput(output: string): ProcessEntry[] {
  return output.split('\n').flatMap((line) => {
    const [pid, parent, group, foreground, terminal = '', state = '', ...started] = line.trim().split(/\s+/);
    const startTime = Date.parse(`${started.join(' ')} UTC`) / 1000;
    if (Number.isNaN(startTime) || state.startsWith('Z')) return [];
    const ids = { pid: Number(pid), parent: Number(parent), group: Number(group), foreground: Number(foreground) };
    return { ...ids, session: terminal.startsWith('?') ? ids.group : terminal, startTime };
  });
}

function readStat(pid: number | 'self'): ProcessEntry | undefined {
  const stat = tryRead(() => readFileSync(`/proc/${pid}/stat`, 'utf8'));
  if (stat === undefined) return undefined;
  // The name in parentheses may contain anything.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const [parent = 0, group = 0, session = 0, , foreground = 0] = fields.slice(1, 6).map(Number);
  if (fields[0] === 'Z') return undefined;
  return { pid: Number.parseInt(stat, 10), parent, group, session, foreground, startTime: Number(fields[19]) };
}

function listPids(): number[] {
  return readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .map(Number);
}

function tryRead(read: () => string): string | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
