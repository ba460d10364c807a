import { resolve } from 'node:path';
import { QuorateError } from '../../core/errors.ts';
import { writeNewFile } from '../../core/files/files.ts';
import { defineCommand } from '../../cli/command.ts';

export const command = defineCommand({
  arguments: [{ name: 'RECORD', description: "the ceremony's folder, or its record.jsonl" }],
  options: {
    output: {
      value: 'FILE',
      short: 'o',
      description: 'write the HTML report to this file (default: standard output)',
    },
  },
  examples: [
    {
      command: 'quorate ceremony report records/2027-01-12-unseal-19fe --output unseal.html',
      text: 'writes a self-contained, printable HTML page',
    },
  ],
  async run({ cwd, output }, values, [record]) {
    if (record === undefined) {
      throw new QuorateError('usage', 'no ceremony record was specified', { hint: "Pass the ceremony's folder." });
    }
    const [{ locateRecord }, { readValidRecord }, { renderCeremonyReport }] = await Promise.all([
      import('../folder.ts'),
      import('../read.ts'),
      import('../report.ts'),
    ]);
    const location = await locateRecord(resolve(cwd, record));
    const { head, lines } = await readValidRecord(location.record);
    const page = renderCeremonyReport(lines);
    if (values.output === undefined) {
      output.result({ head, report: page }, () => page.trimEnd().split('\n'));
      return undefined;
    }
    const file = resolve(cwd, values.output);
    await writeNewFile(file, page);
    output.result({ head, file }, () => [`${file}: ${lines.length} events, head ${head}`]);
    return undefined;
  },
});
