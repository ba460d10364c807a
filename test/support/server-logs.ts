import { readFile } from 'node:fs/promises';
import { join } from 'node:path';

const TROUBLE = /\[(WARN|ERROR)\]|vault is (un)?sealed|^panic: |^fatal error: /;
/** What goes wrong in an outage all the time. */
const NOISE = /TLS handshake error|failed to (heartbeat to|appendEntries to|contact|make requestVote)/;

/**
 * How the logs of a cluster's servers end, for when a test fails: only they tell why a peer stayed as it was.
 * @param worth `troubles` for the last warnings and errors, and the last line: it shows where a server hangs.
 */
export async function endsOfLogs(directory: string, worth: 'all' | 'troubles' = 'all'): Promise<string> {
  const ends = ['peer-1', 'peer-2', 'peer-3'].map(async (peer) => {
    const log = await readFile(join(directory, peer, 'server.log'), 'utf8').catch(() => undefined);
    if (log === undefined) return [];
    const lines = log.trimEnd().split('\n');
    const troubles = lines.filter(
      (line, index) => index === lines.length - 1 || (TROUBLE.test(line) && !NOISE.test(line)),
    );
    return [`--- ${peer}`, ...(worth === 'all' ? lines.slice(-25) : troubles.slice(-10))];
  });
  return (await Promise.all(ends)).flat().join('\n');
}
