import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { renderVerifyInstructions } from '../../src/record/output-checksums.ts';
import { readValidRecord } from '../../src/record/read.ts';
import { readTracked } from '../structure/source-tree.ts';
import { closed, opened, temporary, writeRecord } from './samples.ts';

it('the manual has every command of CHECK.txt, which comes with the folder and could be forged', async () => {
  const folder = temporary();
  const path = join(folder, 'record.jsonl');
  await writeRecord(path, [opened, closed()]);
  const text = renderVerifyInstructions((await readValidRecord(path)).lines);
  rmSync(folder, { recursive: true });
  const commands = text.split('\n\n').filter((part) => /^(?:sha256sum|find|n=0|for) ?/.test(part));
  expect(commands).toHaveLength(5);
  const manual = readTracked('docs/auditing.md');
  for (const command of commands) expect(manual).toContain(`${command.trimEnd()}\n`);
});
