// Servers: none
import { execFileSync } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { formatReadinessMetrics } from '../../../src/readiness/output/metrics.ts';
import { buildReadinessReport } from '../../../src/readiness/report.ts';
import { temporaryFolder } from '../../support/cluster.ts';
import { createFacts, daysAgo, NOW } from '../facts.ts';

const RULES = join(import.meta.dirname, '../../../docs/readiness/prometheus-alerts.yaml');

it('writes metrics that Prometheus accepts, and on which the alert rules fire', async () => {
  const accept = [{ cluster: 'prod', loss: 'region', reason: 'One site' }];
  const departures = [{ kind: 'person', name: 'Ann', time: daysAgo(1) }];
  const text = formatReadinessMetrics(
    buildReadinessReport(createFacts({ settings: { readiness: { accept, departures } } })),
  );
  execFileSync('promtool', ['check', 'metrics'], { input: text });
  const series = text
    .split('\n')
    .filter((line) => /^\w/.test(line))
    .map((line) => {
      const [name, value] = [line.slice(0, line.lastIndexOf(' ')), Number(line.slice(line.lastIndexOf(' ')))];
      // promtool's clock starts at 0.
      return { series: name, values: `${name.includes('timestamp') ? value - NOW.getTime() / 1000 : value}x4000` };
    });
  const count = (time: string, alert: string, value: number): object => ({
    expr: `count(ALERTS{alertname="${alert}", alertstate="firing"}) or vector(0)`,
    eval_time: time,
    exp_samples: [{ labels: '{}', value }],
  });
  const checks = [
    // The custodian, the administrator and the cluster.
    count('1h', 'QuorateLossNotSurvived', 3),
    count('1h', 'QuorateDepartureUnfinished', 1),
    count('1h', 'QuorateExpiresSoon', 1),
    count('1h', 'QuorateReadinessStale', 0),
    count('50h', 'QuorateReadinessStale', 1),
  ];
  const file = join(await temporaryFolder(), 'test.json');
  const tests = [{ interval: '1m', input_series: series, promql_expr_test: checks }];
  await writeFile(file, JSON.stringify({ rule_files: [RULES], evaluation_interval: '5m', tests }));
  expect(execFileSync('promtool', ['test', 'rules', file], { encoding: 'utf8' })).toContain('SUCCESS');
});
