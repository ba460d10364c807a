import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { expect, it, onTestFinished } from 'vitest';
import { createContext, type ProcessIo } from '../../src/cli/command-context.ts';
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

const PIN = '0'.repeat(64);

it.each([
  [{ pin: PIN }, ['--pin']],
  [{ ca: 'ca.pem', cluster: 'one' }, ['--ca']],
  [{ ca: 'ca.pem', pin: PIN }, ['--ca', '--pin']],
  [{ pin: PIN, address: 'https://vault.example' }, []],
  [{}, []],
])('warns once about the TLS options in %j that a configured cluster ignores', async (selection, ignored) => {
  const cwd = await mkdtemp(join(tmpdir(), 'quorate-options-'));
  onTestFinished(() => rm(cwd, { recursive: true }));
  const clusters = { one: { peers: [{ name: 'a', address: 'https://vault.example' }] } };
  await writeFile(join(cwd, 'quorate.yaml'), JSON.stringify({ clusters }));
  const stderr = new PassThrough({ encoding: 'utf8' });
  const streams = { env: {}, cwd, stderr, signal: new AbortController().signal } as unknown as ProcessIo;
  const context = await createContext(streams, { format: 'json' });
  onTestFinished(() => context.close());
  await context.cluster(selection);
  await context.cluster(selection);
  expect(stderr.read() ?? '').toBe(
    ignored
      .map((option) => `warning  ${option} is ignored without --address: set ${option.slice(2)} in quorate.yaml\n`)
      .join(''),
  );
});
