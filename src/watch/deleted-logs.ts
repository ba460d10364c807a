import { lstatSync, readdirSync, readlinkSync, realpathSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';

const DELETED = ' (deleted)';
const OPEN_FOR_WRITING = 0o200;

/**
 * Finds deleted files that a process still has open for writing, and that were one of these logs or a rotation of it.
 * Returns a path in `/proc` by log. Sees only the processes that this user may inspect, and none without `/proc`.
 */
export function findDeletedLogs(logs: readonly string[]): ReadonlyMap<string, string> {
  const prefixes = logs.map(
    (log) => [log, join(ignoreErrors(() => realpathSync(dirname(log))) ?? '', basename(log))] as const,
  );
  const deleted = new Map<string, string>();
  const pids = ignoreErrors(() => readdirSync('/proc'))?.filter((name) => /^\d+$/.test(name)) ?? [];
  for (const folder of pids.map((pid) => `/proc/${pid}/fd`)) {
    for (const link of ignoreErrors(() => readdirSync(folder))?.map((name) => join(folder, name)) ?? []) {
      const target = ignoreErrors(() => readlinkSync(link)) ?? '';
      const [log] = target.endsWith(DELETED) ? (prefixes.find(([, prefix]) => isRotationOf(target, prefix)) ?? []) : [];
      if (log === undefined) continue;
      if (((ignoreErrors(() => lstatSync(link).mode) ?? 0) & OPEN_FOR_WRITING) !== 0) deleted.set(log, link);
    }
  }
  return deleted;
}

const isRotationOf = (target: string, log: string): boolean =>
  target.startsWith(log) && /^[ ._-]/.test(target.slice(log.length));

/** Ignores errors: processes and their descriptors disappear during the search, and most belong to other users. */
function ignoreErrors<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
