import { chmod } from 'node:fs/promises';
import { resolve } from 'node:path';
import { defineCommand } from '../../cli/command.ts';
import { EXIT } from '../../core/errors.ts';
import { replaceFile } from '../../core/files/files.ts';
import { collectFacts, requireConfig } from '../cli/collect-facts.ts';
import { formatReadinessMetrics } from '../output/metrics.ts';
import { renderReadinessPage } from '../output/page.ts';
import { formatReadinessReport } from '../output/text.ts';
import { buildReadinessReport } from '../report.ts';

/** `quorate readiness`: answers yes, no or unknown for each loss of each cluster and wallet. Changes nothing. */
export const command = defineCommand({
  options: {
    details: { description: 'also show the evidence for each yes, and all pairs of people who reach a threshold' },
    output: { value: 'FILE', short: 'o', description: 'also write the report as an HTML page' },
    metrics: {
      value: 'FILE',
      description: "also write Prometheus metrics, for the node exporter's textfile collector",
    },
  },
  examples: [
    { command: 'quorate readiness', text: 'exit 5 for a no or an unknown that quorate.yaml does not accept' },
    { command: 'quorate readiness -o readiness.html', text: 'a page for auditors' },
    { command: 'quorate readiness --metrics /var/lib/prometheus/node-exporter/quorate.prom', text: 'in a nightly job' },
  ],
  async run(context, values) {
    const { output, cwd } = context;
    const config = await requireConfig(context);
    const facts = await output.progress('reading the evidence', () => collectFacts(context, config), {
      terminalOnly: true,
    });
    const report = buildReadinessReport(facts);
    output.result(report, () => formatReadinessReport(report, output.paint, values.details === true));
    if (values.output !== undefined) await replaceFile(resolve(cwd, values.output), renderReadinessPage(report));
    if (values.metrics !== undefined) {
      const file = resolve(cwd, values.metrics);
      await replaceFile(file, formatReadinessMetrics(report));
      // The exporter runs as another user.
      await chmod(file, 0o644);
    }
    return report.ready ? EXIT.done : EXIT.unverified;
  },
});
