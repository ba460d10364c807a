import { readFileSync, readlinkSync } from 'node:fs';
import { hasProcfs, runSystemTool } from './system.ts';

const TERMINAL_PATH = /^\/dev\/(?:pts\/[0-9]+|tty[A-Za-z0-9]*)$/;

/** Matches a shell's `/proc/PID/stat`, and captures its parent. */
const SHELL_STAT = /^\d+ \((?:ba|da|a|k|z)?sh\) \S (\d+)/;

/** Returns the path of the terminal that a standard stream is connected to. */
export function findTerminalDevicePath(): string | undefined {
  for (const descriptor of [0, 2, 1]) {
    try {
      const path = hasProcfs()
        ? readlinkSync(`/proc/self/fd/${descriptor}`)
        : runSystemTool('tty', [], descriptor)?.trim();
      if (path !== undefined && TERMINAL_PATH.test(path)) return path;
    } catch {
      // The descriptor is closed.
    }
  }
  return undefined;
}

/**
 * Reports whether a calling shell has connected standard output to a pipeline or command substitution. Returns
 * undefined without `/proc`.
 */
export function isStdoutCapturedByShell(): boolean | undefined {
  if (!hasProcfs()) return undefined;
  try {
    const output = readlinkSync('/proc/self/fd/1');
    for (let pid = String(process.ppid); ;) {
      const [, parent] = SHELL_STAT.exec(readFileSync(`/proc/${pid}/stat`, 'utf8')) ?? [];
      if (parent === undefined) return false;
      if (readlinkSync(`/proc/${pid}/fd/1`) !== output) return true;
      pid = parent;
    }
  } catch {
    return false;
  }
}

/** Returns a path that reaches an open folder through its descriptor. Only Linux has such paths. */
export function getProcFdPathOfFolder(descriptor: number): string | undefined {
  return hasProcfs() ? `/proc/self/fd/${descriptor}` : undefined;
}
