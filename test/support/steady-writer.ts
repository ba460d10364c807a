import { setTimeout as sleep } from 'node:timers/promises';
import { callPeer, type LiveCluster } from './cluster.ts';
import { at } from './http.ts';
import { asRoot } from './operations.ts';
import { waitUntil } from './wait.ts';

const MOUNT = 'steady';
const WRITE_INTERVAL_MS = 25;

export interface Writes {
  readonly acknowledged: number;
  /** Keys that were acknowledged, and are not there. */
  readonly lost: readonly string[];
  /** The longest time between two acknowledgements. */
  readonly longestPauseMs: number;
}

let writers = 0;

/** Runs `work` while a client writes one key after the other, and turns to the next peer when one fails. */
export async function whileWriting(live: LiveCluster, work: () => Promise<unknown>): Promise<Writes> {
  const { cluster, rootToken: token } = live;
  if (at((await asRoot(live, 'GET', 'sys/mounts')).body, 'data', `${MOUNT}/`) === undefined) {
    await asRoot(live, 'POST', `sys/mounts/${MOUNT}`, { type: 'kv' });
  }
  const folder = `${MOUNT}/${(writers += 1)}`;
  const keys: string[] = [];
  const state = { isRunning: true, longestPauseMs: 0 };
  const writing = (async (): Promise<void> => {
    let last = performance.now();
    for (let [attempt, index] = [0, 0]; state.isRunning; attempt += 1) {
      const options = { token, body: { attempt } };
      const reply = await callPeer(cluster, index, 'POST', `${folder}/${attempt}`, options).catch(() => undefined);
      if (reply?.status === 204) {
        keys.push(attempt.toString());
        state.longestPauseMs = Math.max(state.longestPauseMs, performance.now() - last);
        last = performance.now();
      } else {
        index = (index + 1) % cluster.peers.length;
      }
      await sleep(WRITE_INTERVAL_MS);
    }
  })();
  try {
    await work();
    const before = keys.length;
    await waitUntil('a write succeeds afterwards', () => keys.length > before + 1);
  } finally {
    state.isRunning = false;
    await writing;
  }
  const stored = new Set(at((await asRoot(live, 'LIST', folder)).body, 'data', 'keys') as string[]);
  const { longestPauseMs } = state;
  return { acknowledged: keys.length, lost: keys.filter((key) => !stored.has(key)), longestPauseMs };
}
