import { formatPrometheusMetrics, type MetricSample } from '../../core/prometheus-format.ts';
import type { LossAnswer, ReadinessReport } from '../report.ts';

const toSeconds = (time: string): number => Math.floor(Date.parse(time) / 1000);

/** Formats the report for the textfile collector of Prometheus's node exporter. */
export function formatReadinessMetrics(report: ReadinessReport): string {
  const perAnswer = (measure: (answer: LossAnswer) => boolean): MetricSample[] =>
    report.subjects.flatMap(({ kind, name, answers }) =>
      answers
        .filter(({ survives }) => survives !== 'not applicable')
        .map((answer) => ({ labels: { kind, name, loss: answer.loss }, value: Number(measure(answer)) })),
    );
  // Prometheus rejects a file with two equal series, and two certificates can have one name. The earliest is first.
  const expiries = [...Map.groupBy(report.expiries, ({ kind, name }) => `${kind} ${name}`).values()]
    .flatMap(([first]) => first ?? [])
    .filter(({ kind }) => kind !== 'evidence');
  const gauges: Readonly<Record<string, readonly [help: string, samples: readonly MetricSample[]]>> = {
    survives: ['1 if the answer is yes; 0 if it is no or unknown.', perAnswer(({ survives }) => survives === 'yes')],
    unknown: ['1 if the answer is unknown.', perAnswer(({ survives }) => survives === 'unknown')],
    accepted: [
      '1 if the answer is no or unknown, and quorate.yaml accepts the risk.',
      perAnswer(({ accepted }) => accepted !== undefined),
    ],
    holdings: [
      'Keys, credentials and copies that departed people or lost machines can still use.',
      [{ value: report.departures.flatMap(({ holdings }) => holdings).length }],
    ],
    expiry_timestamp_seconds: [
      'Expiry of a certificate, key, credential or licence.',
      expiries.map(({ kind, name, time }) => ({ labels: { kind, name }, value: toSeconds(time) })),
    ],
    evidence_expiring: [
      'Pieces of evidence that are about to become too old.',
      [{ value: report.expiries.filter(({ kind, soon }) => kind === 'evidence' && soon).length }],
    ],
    timestamp_seconds: ['Time of this report.', [{ value: toSeconds(report.time) }]],
  };
  return formatPrometheusMetrics(
    Object.entries(gauges).map(([name, [help, samples]]) => ({
      name: `quorate_readiness_${name}`,
      type: 'gauge',
      help,
      samples,
    })),
  );
}
