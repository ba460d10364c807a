// Servers: none
import { appendFile, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { linesOf } from '../../bench/audit-log.ts';
import { reserveFreePorts } from '../../../src/local-cluster/ports.ts';
import { temporaryFolder } from '../../support/cluster.ts';
import { errorCode, quorate, startQuorate } from '../../support/quorate.ts';
import { waitUntil } from '../../support/wait.ts';
import { toldBy } from '../support.ts';
import { type Call, DAY, HOUR, START, traffic } from '../baseline/traffic.ts';

const logOf = (calls: readonly Call[]): string => calls.map(linesOf).join('');

it('learns from the log what is normal, tells of a dump, and shows both', async () => {
  const folder = await temporaryFolder();
  const log = join(folder, 'audit.log');
  await writeFile(log, '');
  const [port = 0] = await reserveFreePorts(1);
  const args = ['watch', 'audit.log', '--state', 'state.json', '--metrics', `127.0.0.1:${port}`];
  const watch = startQuorate(args, { cwd: folder });
  const told = toldBy(watch);
  await waitUntil('it has begun', () => readFile(join(folder, 'state.json')).catch(() => undefined));

  const weeks = [...traffic({ days: 42, nodes: 20, roles: 5 })].filter(({ kind }) => kind === 'secrets');
  await appendFile(log, logOf(weeks));
  const stolen = Array.from({ length: 40 }, (_, index): Call => {
    const time = START + 43 * DAY + 12 * HOUR + index * 1000;
    return { who: 'node-7', kind: 'secrets', item: `stolen/${index}`, time };
  });
  await appendFile(log, logOf(stolen));
  await waitUntil('it tells of the dump', () => told.length > 0);
  // These calls are long past, so that the alert may be over at once.
  expect(told[0]).toMatchObject({ rule: 'spike', severity: 'critical', who: 'approle (node-7)' });
  const metrics = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
  expect(metrics).toContain('quorate_watch_alerts_total{rule="spike",severity="critical"} 1\n');
  watch.child.kill('SIGTERM');
  await watch.ended;

  const explain = ['watch', '--explain', '--state', 'state.json'];
  expect((await quorate(explain, { cwd: folder })).stdout).toMatch(/^approle \(ci-\d\) /m);
  const one = await quorate([...explain, 'node-7', '--format', 'json'], { cwd: folder });
  const { normal } = JSON.parse(one.stdout) as { normal: { name: string; limits: number[] }[] };
  expect(new Set(normal.map(({ name }) => name))).toEqual(new Set(['approle (node-7)']));
  expect(normal.every(({ limits }) => limits.length === 168)).toBe(true);
  expect(errorCode(await quorate([...explain, 'nobody'], { cwd: folder }))).toBe('usage');
  expect(errorCode(await quorate(['watch', '--explain', '--state', 'other.json'], { cwd: folder }))).toBe(
    'file-missing',
  );
});
