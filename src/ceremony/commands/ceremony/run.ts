import { dirname, resolve } from 'node:path';
import { readText } from '../../../core/files/files.ts';
import { acceptOptions, remoteOption } from '../ceremony-setting.ts';
import { defineCommand } from '../../../cli/command.ts';
import { shareOptions } from '../share-sources.ts';

/** `quorate ceremony run`: a reviewed script, with the people at this terminal. */
export const command = defineCommand({
  arguments: [{ name: 'SCRIPT', description: 'the ceremony script' }],
  options: {
    ...shareOptions,
    records: { value: 'DIR', description: 'the records folder (default: from quorate.yaml, else ./records)' },
    ...acceptOptions,
    ...remoteOption,
  },
  examples: [
    { command: 'quorate ceremony run ceremonies/init.yaml', text: 'runs the script, and prints each step' },
    {
      command: 'quorate ceremony run init.yaml --accept clock --reason "NTP is down, clocks compared by eye"',
      text: 'in an emergency: accepts a failed check, and records the reason',
    },
  ],
  async run(context, values, [file = '']) {
    const path = resolve(context.cwd, file);
    const scriptFolder = dirname(path);
    const [{ loadScript }, { conductToEnd }] = await Promise.all([import('../../load.ts'), import('./closing.ts')]);
    const loaded = await loadScript(await readText(path), file);
    const cluster = await context.cluster({ cluster: loaded.script.cluster });
    return conductToEnd(context, {
      loaded,
      scriptFile: file,
      scriptFolder,
      cluster,
      values,
    });
  },
});
