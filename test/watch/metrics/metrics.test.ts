import { request } from 'node:http';
import { afterEach, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { UsageBaseline } from '../../../src/watch/baseline/baseline.ts';
import type { Alert } from '../../../src/watch/finding.ts';
import { WatchMetrics } from '../../../src/watch/metrics/metrics.ts';
import { type MetricsServer, parseMetricsAddress, serveMetrics } from '../../../src/watch/metrics/serve.ts';
import { CANARY_PATH_PREFIX, AuditLogWatcher } from '../../../src/watch/watcher.ts';
import { readTracked } from '../../structure/source-tree.ts';
import { codeOf } from '../../support/errors.ts';
import { sampled } from '../samples.ts';
import { formatPrometheusMetrics } from '../../../src/core/prometheus-format.ts';

const NOW = Date.UTC(2026, 11, 20, 12);
const alert: Alert = {
  state: 'opened',
  finding: { rule: 'root-token', severity: 'critical', subject: 'a', what: 'b', at: NOW, why: 'c', next: 'd' },
  ...{ first: NOW, last: NOW, count: 1 },
};

function counted(): WatchMetrics {
  const baseline = new UsageBaseline();
  for (let day = 0; day < 3; day += 1) baseline.see('logins', 'ci', 'ci', 'one', NOW + day * 86_400_000);
  const metrics = new WatchMetrics({ baseline }, () => NOW + 1500);
  void metrics.beside({ open: [alert] });
  for (const entry of sampled('login')) metrics.see(entry, NOW, () => undefined);
  metrics.tell(alert);
  metrics.tell({ ...alert, state: 'resolved' });
  return metrics;
}

describe('the metrics', () => {
  it('count alerts, entries, lag and limits', () => {
    const lines = counted().text.split('\n');
    expect(lines).toEqual(
      expect.arrayContaining([
        'quorate_watch_alerts_total{rule="root-token",severity="critical"} 1',
        'quorate_watch_alerts_open{severity="critical"} 1',
        'quorate_watch_alerts_open{severity="info"} 0',
        'quorate_watch_entries_total 2',
        'quorate_watch_lag_seconds 1.5',
        `quorate_watch_last_entry_timestamp_seconds ${NOW / 1000}`,
        'quorate_watch_normal_limit{kind="logins",quantile="1"} 500',
      ]),
    );
  });

  it('tell that the log is written: since the start, and by the requests that quorate makes itself', () => {
    let now = NOW;
    const metrics = new WatchMetrics({ baseline: new UsageBaseline() }, () => now);
    now += 60_000;
    const last = 'quorate_watch_last_entry_timestamp_seconds';
    expect(metrics.text).toContain(`\n${last} ${NOW / 1000}\n`);
    const [entry] = sampled('login');
    const request = { ...entry!.request, path: `${CANARY_PATH_PREFIX}1` };
    const watcher = new AuditLogWatcher({ rules: { metrics }, tell: () => undefined });
    watcher.see({ entry: { ...entry!, type: 'response', request }, at: now }, { log: 'audit.log' });
    expect(metrics.text).toContain(`\n${last} ${now / 1000}\n`);
    expect(metrics.text).toContain('\nquorate_watch_entries_total 0\n');
  });

  it('stay whole whatever a label holds', () => {
    const samples = [{ labels: { rule: 'a"b\\c\nd' }, value: 1 }];
    expect(formatPrometheusMetrics([{ name: 'x', type: 'gauge', help: 'y.', samples }])).toBe(
      '# HELP x y.\n# TYPE x gauge\nx{rule="a\\"b\\\\c\\nd"} 1\n',
    );
  });
});

describe('the address of the metrics', () => {
  let server: MetricsServer | undefined;
  afterEach(() => server?.close());

  const get = (port: number, path: string): Promise<{ status: number | undefined; text: string }> =>
    new Promise((resolve, reject) => {
      request({ host: '127.0.0.1', port, path }, (response) => {
        let text = '';
        response.on('data', (piece: Buffer) => (text += piece.toString()));
        response.on('end', () => {
          resolve({ status: response.statusCode, text });
        });
      })
        .on('error', reject)
        .end();
    });

  it('answers with them, and with nothing else', async () => {
    server = await serveMetrics({ host: '127.0.0.1', port: 0 }, () => 'x 1\n');
    expect(await get(server.port, '/metrics')).toEqual({ status: 200, text: 'x 1\n' });
    expect((await get(server.port, '/')).status).toBe(404);
    await expect(serveMetrics({ host: '127.0.0.1', port: server.port }, () => '')).rejects.toMatchObject({
      code: 'usage',
    });
  });

  it('is a host and a port', async () => {
    expect(parseMetricsAddress('127.0.0.1:9105')).toEqual({ host: '127.0.0.1', port: 9105 });
    expect(parseMetricsAddress('[::1]:9105')).toEqual({ host: '::1', port: 9105 });
    for (const wrong of ['', '9105', ':9105', '::1:9105', '127.0.0.1:99999', 'http://localhost:1']) {
      expect(await codeOf(() => parseMetricsAddress(wrong)), wrong).toBe('usage');
      expect(() => parseMetricsAddress(wrong)).toThrow('--metrics');
    }
  });
});

describe('docs/watch/', () => {
  const names = new Set(
    counted()
      .families()
      .map(({ name }) => name),
  );
  const unknownIn = (text: string): string[] => (text.match(/quorate_\w+/g) ?? []).filter((name) => !names.has(name));

  it('has alert rules for Prometheus, on metrics that exist', () => {
    const text = readTracked('docs/watch/prometheus-alerts.yaml');
    const { groups } = parse(text) as { groups: { rules: { alert?: string; expr?: string }[] }[] };
    const rules = groups.flatMap((group) => group.rules);
    expect(rules.length).toBeGreaterThan(3);
    expect(rules.filter(({ alert: name, expr }) => name === undefined || expr === undefined)).toEqual([]);
    expect(unknownIn(text)).toEqual([]);
  });

  it('has a dashboard for Grafana that shows every metric, and no other', () => {
    const text = readTracked('docs/watch/grafana-dashboard.json');
    const { panels, title } = JSON.parse(text) as { title: string; panels: { targets: { expr: string }[] }[] };
    expect(title).toBe('quorate watch');
    expect(unknownIn(text)).toEqual([]);
    const shown = panels.flatMap(({ targets }) => targets.map(({ expr }) => expr)).join('\n');
    expect([...names].filter((name) => !shown.includes(name))).toEqual([]);
  });
});
