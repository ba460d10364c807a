import { type ChildProcess, execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { renderBlocklistMap, BLOCKLIST_TEST_ENTRY_NAME, BLOCKLIST_TEST_ADDRESS } from '../../src/edge/blocklist.ts';
import { atThisEnd } from './at-end.ts';
import { endServer, runnerFor, startServer } from './database-server.ts';
import { waitUntil } from './wait.ts';

const PROGRAM = '/usr/sbin/haproxy';

export interface TestHaproxy {
  /** Stands for /etc/haproxy/quorate. */
  readonly folder: string;
  /** Its runtime API. */
  readonly socket: string;
  /** How many connections its frontends have accepted. */
  accepted(): Promise<number>;
  /** How many connections it has refused by a rule. */
  refused(): Promise<number>;
  stop(): Promise<void>;
}

/** Starts HAProxy with the text of a `haproxy.cfg`, but for the places that Debian's package has. */
export async function startHaproxy(config: string): Promise<TestHaproxy> {
  if (!existsSync(PROGRAM)) throw new Error(`there is no ${PROGRAM}: sh bin/setup --extended installs it`);
  const folder = await mkdtemp(join(tmpdir(), 'qha-'));
  atThisEnd(() => rm(folder, { recursive: true, force: true }));
  const socket = join(folder, 'admin.sock');
  const file = join(folder, 'haproxy.cfg');
  const placed = config
    .replaceAll('/run/haproxy/admin.sock', socket)
    .replaceAll('/etc/haproxy/quorate', folder)
    .replace(/^ {2}log \/dev\/log.*$/m, `  log ${join(folder, 'log')} local0`)
    // The first health checks would be spread over a second.
    .replace(/^global$/m, 'global\n  max-spread-checks 1ms')
    .replace(/^ {2}(?:user|group|chroot) .*\n/gm, '');
  await writeFile(file, `${placed}\n`);
  await writeFile(
    join(folder, 'refused.map'),
    renderBlocklistMap(new Map([[BLOCKLIST_TEST_ENTRY_NAME, [BLOCKLIST_TEST_ADDRESS]]])),
  );
  execFileSync(PROGRAM, ['-c', '-q', '-f', file], { stdio: ['ignore', 'ignore', 'inherit'] });
  const own = { folder, runner: runnerFor('root'), caFile: '', certificateFile: '', keyFile: '' };
  const child: ChildProcess = await startServer(own, PROGRAM, ['-db', '-q', '-f', file]);
  // Until then it takes each server for a good one. Its socket is there before it answers.
  await waitUntil('HAProxy has checked the servers', async () => {
    const checks = await column(socket, 'check_status').catch(() => undefined);
    // A check that is in progress has a star before its status.
    return checks?.some((status) => status.endsWith('INI')) === false;
  });
  return {
    folder,
    socket,
    accepted: () => sumColumn(socket, 'conn_tot'),
    refused: () => sumColumn(socket, 'dcon'),
    stop: () => endServer(child, ['SIGTERM']),
  };
}

async function sumColumn(path: string, name: string): Promise<number> {
  return (await column(path, name)).reduce((sum, value) => sum + Number(value), 0);
}

/** A column of HAProxy's statistics, which are a table with commas. */
async function column(path: string, name: string): Promise<string[]> {
  const socket = connect({ path });
  socket.write('show stat\n');
  const [head = '', ...lines] = (await text(socket)).trim().split('\n');
  const place = head.split(',').indexOf(name);
  if (place < 0) throw new Error(`HAProxy's statistics have no ${name}`);
  return lines.map((line) => line.split(',')[place] ?? '');
}
