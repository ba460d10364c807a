import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { describeServerFailure, PortInUseError } from '../../src/local-cluster/server-process.ts';
import { temporaryFolder } from '../support/cluster.ts';

it('quotes a log that grows while it is read', async () => {
  const log = join(await temporaryFolder(), 'server.log');
  appendFileSync(log, 'still starting\n');
  const reading = { isDone: false };
  const failure = describeServerFailure('it does not answer', log).finally(() => (reading.isDone = true));
  while (!reading.isDone) {
    appendFileSync(log, 'still starting\n');
    await nextTurn();
  }
  expect((await failure).hint).toContain('still starting');
});

it.each([
  ['listen tcp4 127.0.0.1:8200: bind: address already in use', true],
  ['error loading configuration', false],
])('decides from the log line %j whether the port is in use', async (line, isPortInUse) => {
  const log = join(await temporaryFolder(), 'server.log');
  appendFileSync(log, `${line}\n`);
  const error = await describeServerFailure('peer-1 has exited', log);
  expect([error.code, error instanceof PortInUseError]).toEqual(['program-failed', isPortInUse]);
});
