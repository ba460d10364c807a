// Servers: none
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { appendFileSync, existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { reserveFreePorts } from '../../../src/local-cluster/ports.ts';
import { examples } from '../../structure/manual.ts';
import { readTracked, ROOT } from '../../structure/source-tree.ts';
import { temporaryFolder } from '../../support/cluster.ts';
import { startQuorate } from '../../support/quorate.ts';
import { waitUntil } from '../../support/wait.ts';
import { sampled } from '../samples.ts';

const run = promisify(execFile);
const RULE_TESTS = 'test/watch/metrics/prometheus-alerts.promtool.yaml';
const DAY = 86_400_000;
const children: ChildProcess[] = [];

afterAll(() => {
  for (const child of children) child.kill('SIGKILL');
});

interface Result {
  readonly metric: Readonly<Record<string, string>>;
}
interface Alert {
  readonly state: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly annotations: Readonly<Record<string, string>>;
}

/** What Prometheus answers; undefined while it does not listen. Fails with its own words where it refuses a query. */
async function ask<T>(
  port: number,
  path: string,
  query: Readonly<Record<string, string>> = {},
): Promise<T | undefined> {
  const reply = await fetch(`http://127.0.0.1:${port}/api/v1/${path}?${new URLSearchParams(query).toString()}`).catch(
    () => undefined,
  );
  if (reply === undefined || reply.status === 503) return undefined;
  const { status, error, data } = (await reply.json()) as { status: string; error?: string; data: T };
  expect(`${status} ${error ?? ''}`, JSON.stringify(query)).toBe('success ');
  return data;
}

describe('quorate watch and Prometheus', () => {
  it('the alert rules fire when they should, and only then', async () => {
    const { stdout } = await run('promtool', ['test', 'rules', RULE_TESTS], { cwd: ROOT });
    expect(stdout).toContain('SUCCESS');
  });

  it('Prometheus takes the configuration of the manual, and has data for the dashboard and the alerts', async () => {
    const folder = await temporaryFolder();
    const [metrics = 0, port = 0] = await reserveFreePorts(2);
    const log = join(folder, 'audit.log');
    writeFileSync(log, '');
    const watch = startQuorate(['watch', '--state', 'state.json', '--metrics', `127.0.0.1:${metrics}`, log], {
      cwd: folder,
    });
    await waitUntil('it has begun', () => existsSync(join(folder, 'state.json')));
    const now = Date.now();
    const add = (entry: object, at: number): void => {
      appendFileSync(log, `${JSON.stringify({ ...entry, time: new Date(at).toISOString() })}\n`);
    };
    for (const days of [2, 1, 0]) for (const entry of sampled('login')) add(entry, now - days * DAY);
    const auth = { display_name: 'root', policies: ['root'], accessor: 'a' };
    add({ type: 'response', auth, request: { id: '1', operation: 'read', path: 'kv/a' } }, now);

    const [config] = examples.filter(({ page, text }) => page === 'docs/watch.md' && text.includes('scrape_configs:'));
    const target = `127.0.0.1:${metrics}`;
    const often = 'global: { scrape_interval: 1s, evaluation_interval: 1s }\n';
    writeFileSync(join(folder, 'prometheus.yml'), often + (config?.text ?? '').replace('127.0.0.1:9105', target));
    writeFileSync(join(folder, 'prometheus-alerts.yaml'), readTracked('docs/watch/prometheus-alerts.yaml'));
    const checked = await run('promtool', ['check', 'config', 'prometheus.yml'], { cwd: folder });
    expect(checked.stdout).toMatch(/SUCCESS: \d+ rules found/);
    const args = ['--config.file=prometheus.yml', '--storage.tsdb.path=data', `--web.listen-address=127.0.0.1:${port}`];
    children.push(spawn('prometheus', args, { cwd: folder, stdio: 'ignore' }));

    const { panels, templating } = JSON.parse(readTracked('docs/watch/grafana-dashboard.json')) as {
      readonly panels: readonly { readonly title: string; readonly targets: readonly { readonly expr: string }[] }[];
      readonly templating: { readonly list: readonly { readonly name: string; readonly query: string }[] };
    };
    const [, metric = '', label = ''] =
      /^label_values\((\w+), (\w+)\)$/.exec(templating.list.find(({ name }) => name === 'instance')?.query ?? '') ?? [];
    const instances = (): Promise<unknown> => ask(port, `label/${label}/values`, { 'match[]': metric });
    await waitUntil('the dashboard can offer the instance', async () => String(await instances()) === target);

    const query = async (expr: string): Promise<readonly Result[]> =>
      (await ask<{ readonly result: readonly Result[] }>(port, 'query', { query: expr }))?.result ?? [];
    for (const { title, targets } of panels) {
      for (const { expr } of targets) {
        const shown = expr.replaceAll('$instance', target);
        // That takes a login on a cluster.
        if (title === 'Next API key expires in') expect(await query(shown)).toEqual([]);
        else await waitUntil(`there is data for "${title}"`, async () => (await query(shown)).length > 0);
      }
    }

    const { tests } = parse(readTracked(RULE_TESTS)) as {
      readonly tests: readonly { readonly input_series: readonly { readonly series: string }[] }[];
    };
    for (const series of new Set(tests.flatMap((one) => one.input_series.map((input) => input.series)))) {
      const found = await query(series.replace(/instance="\w+"/, `instance="${target}"`));
      const labels = ['__name__', ...(series.match(/\w+(?==")/g) ?? [])].toSorted();
      expect(
        found.map((one) => Object.keys(one.metric).toSorted()),
        series,
      ).toEqual([labels]);
    }

    const firing = await waitUntil('it alerts', async () => {
      const alerts = (await ask<{ readonly alerts: readonly Alert[] }>(port, 'alerts'))?.alerts ?? [];
      return alerts.find(({ state }) => state === 'firing');
    });
    expect(firing).toMatchObject({
      labels: { alertname: 'QuorateWatchCritical', severity: 'critical', instance: target },
      annotations: { description: expect.stringContaining(`quorate watch on ${target} says`) as string },
    });
    watch.child.kill('SIGTERM');
    expect((await watch.ended).status).toBe(0);
  });
});
