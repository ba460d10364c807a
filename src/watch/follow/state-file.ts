import * as v from 'valibot';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { readTextFile, replaceFile } from '../../core/files/files.ts';
import { activeAlertSchema } from '../finding.ts';
import type { WatcherState } from '../watcher.ts';
import type { LogCheckpoint } from './log-file.ts';

const MAX_STATE_BYTES = 256 << 20;

const place = v.object({ head: v.object({ hash: v.string(), time: v.number() }), offset: v.number() });
const schema = v.object({
  version: v.literal(1),
  logs: v.record(v.string(), v.object({ places: v.array(place), newest: v.number() })),
  alerts: v.array(activeAlertSchema),
  rules: v.record(v.string(), v.unknown()),
});

/** The state that `quorate watch` keeps across restarts: each log's read position, by path, and the watcher's state. */
interface State extends WatcherState {
  readonly logs: Readonly<Record<string, LogCheckpoint>>;
}

/**
 * Reads the state file. Returns undefined if it does not exist.
 * @throws QuorateError `file-invalid`, and as files do.
 */
export async function readWatchState(file: string): Promise<State | undefined> {
  let stored: unknown;
  try {
    stored = JSON.parse(await readTextFile(file, MAX_STATE_BYTES));
  } catch (error) {
    if (isQuorateError(error, 'file-missing')) return undefined;
    if (isQuorateError(error)) throw error;
  }
  const parsed = v.safeParse(schema, stored);
  if (parsed.success) return parsed.output;
  throw new QuorateError('file-invalid', `${file} is corrupt, or is not a quorate watch state file`, {
    hint: 'Move the state file away to restart at the end of the logs. Check the earlier entries with quorate watch --once.',
  });
}

/**
 * Replaces the state file atomically, so that a crash leaves the old or the new state. Keeps the old state while the new
 * one is too large to read, as with many huge pending requests: an error would let a client stop the monitoring, whereas
 * the old state only makes a restart read entries again.
 * @returns whether the state was written.
 * @throws as files do.
 */
export async function writeWatchState(file: string, state: State): Promise<boolean> {
  const text = JSON.stringify({ version: 1, ...state });
  if (Buffer.byteLength(text) > MAX_STATE_BYTES) return false;
  await replaceFile(file, text);
  return true;
}
