import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { errorCode, quorateHere } from '../support/quorate.ts';

it.each(['status', 'adopt'])('%s warns that quorate.yml is ignored', async (command) => {
  const cwd = await mkdtemp(join(tmpdir(), 'quorate-yml-'));
  onTestFinished(() => rm(cwd, { recursive: true }));
  const run = (): ReturnType<typeof quorateHere> => quorateHere([command, '--format', 'json'], { cwd });
  expect((await run()).stderr).not.toContain('quorate.yml');
  await writeFile(join(cwd, 'quorate.yml'), 'clusters: {}\n');
  const ended = await run();
  expect(errorCode(ended)).toBe('cluster-unknown');
  expect(ended.stderr).toContain('quorate.yml is ignored: rename it to quorate.yaml');
});
