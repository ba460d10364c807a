import type { AuditEntry } from '../../vault/audit/entry.ts';
import type { UsageBaseline } from '../baseline/baseline.ts';
import { REQUEST_KINDS } from '../baseline/request-kinds.ts';
import type { Alert, AlertSeverity } from '../finding.ts';
import type { FindingReporter, WatchRule } from '../rule.ts';
import { isCanaryRequest } from '../watcher.ts';
import { formatPrometheusMetrics, type MetricFamily, type MetricSample } from '../../core/prometheus-format.ts';

const SEVERITIES: readonly AlertSeverity[] = ['critical', 'warning', 'info'];
/** Computing the baselines of thousands of identities is slow, and they change only once a day. */
const LIMITS_CACHE_TTL_MS = 60_000;

/** Collects the metrics of `quorate watch`. It is a rule so that it receives every entry, and reports no findings. */
export class WatchMetrics implements WatchRule {
  /** Canary requests are not counted as entries, but show that the log is being written. */
  readonly hearsCanaries = true;
  readonly #spikeRule: { readonly baseline: UsageBaseline };
  readonly #keys: { readonly next: number | undefined };
  #open: readonly Alert[] = [];
  readonly #clock: () => number;
  readonly #startedAt: number;
  readonly #alertCounts = new Map<string, { readonly rule: string; readonly severity: AlertSeverity; count: number }>();
  #entries = 0;
  #lastEntryAt: number | undefined;
  #lagMs = 0;
  #limits: { readonly at: number; readonly samples: readonly MetricSample[] } | undefined;

  constructor(
    spikeRule: { readonly baseline: UsageBaseline },
    clock = Date.now,
    keys: { readonly next: number | undefined } = { next: undefined },
  ) {
    this.#spikeRule = spikeRule;
    this.#keys = keys;
    this.#clock = clock;
    this.#startedAt = clock();
  }

  readonly beside = (watcher: { readonly open: readonly Alert[] }): Promise<void> => {
    this.#open = watcher.open;
    return Promise.resolve();
  };

  see(entry: AuditEntry, at: number, _report: FindingReporter): void {
    if (!isCanaryRequest(entry)) this.#entries += 1;
    this.#lastEntryAt = Math.max(at, this.#lastEntryAt ?? at);
    this.#lagMs = Math.max(0, this.#clock() - at);
  }

  tell({ state, finding: { rule, severity } }: Alert): void {
    if (state !== 'opened') return;
    const key = `${rule} ${severity}`;
    const counter = this.#alertCounts.get(key) ?? { rule, severity, count: 0 };
    counter.count += 1;
    this.#alertCounts.set(key, counter);
  }

  get text(): string {
    return formatPrometheusMetrics(this.families());
  }

  families(): readonly MetricFamily[] {
    return [
      {
        name: 'quorate_watch_alerts_total',
        type: 'counter',
        help: 'Alerts since quorate watch started, by rule and severity.',
        samples: [...this.#alertCounts.values()].map(({ rule, severity, count }) => ({
          labels: { rule, severity },
          value: count,
        })),
      },
      {
        name: 'quorate_watch_alerts_open',
        type: 'gauge',
        help: 'Open alerts, by severity.',
        samples: SEVERITIES.map((severity) => ({
          labels: { severity },
          value: this.#open.filter(({ finding }) => finding.severity === severity).length,
        })),
      },
      {
        name: 'quorate_watch_entries_total',
        type: 'counter',
        help: 'Audit entries evaluated since quorate watch started.',
        samples: [{ value: this.#entries }],
      },
      {
        name: 'quorate_watch_last_entry_timestamp_seconds',
        type: 'gauge',
        help: 'Unix time of the newest audit entry, or of the process start if there is none yet.',
        samples: [{ value: (this.#lastEntryAt ?? this.#startedAt) / 1000 }],
      },
      {
        name: 'quorate_watch_lag_seconds',
        type: 'gauge',
        help: 'Delay between the timestamp of the last audit entry and its evaluation.',
        samples: [{ value: this.#lagMs / 1000 }],
      },
      {
        name: 'quorate_watch_normal_limit',
        type: 'gauge',
        help: 'Spike alert threshold (requests per ten minutes) in the busiest hour of the week. Quantile 0.5 is the median of all monitored identities, 1 the maximum.',
        samples: this.#thresholdSamples(),
      },
      {
        name: 'quorate_watch_next_key_expiry_timestamp_seconds',
        type: 'gauge',
        help: 'Unix time at which the next API key (AppRole secret ID or client certificate) expires.',
        samples: this.#keys.next === undefined ? [] : [{ value: this.#keys.next / 1000 }],
      },
    ];
  }

  #thresholdSamples(): readonly MetricSample[] {
    const now = this.#clock();
    if (this.#limits !== undefined && now - this.#limits.at < LIMITS_CACHE_TTL_MS) return this.#limits.samples;
    const baselines = this.#spikeRule.baseline.normal();
    const samples = REQUEST_KINDS.flatMap((kind) => {
      const limits = baselines
        .filter((one) => one.kind === kind)
        .map((one) => Math.max(...one.limits))
        .sort((one, other) => one - other);
      return [0.5, 1].flatMap((quantile) => {
        const value = limits[Math.ceil(quantile * limits.length) - 1];
        return value === undefined ? [] : [{ labels: { kind, quantile: quantile.toString() }, value }];
      });
    });
    this.#limits = { at: now, samples };
    return samples;
  }
}
