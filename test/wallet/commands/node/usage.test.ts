import { expect, it } from 'vitest';
import { temporaryFolder } from '../../../support/cluster.ts';
import { errorCode, quorateHere } from '../../../support/quorate.ts';

it.each([
  ['boot', '--exec --output shares -- true', 'exactly one destination'],
  ['boot', '--exec', '--exec requires a program'],
  ['boot', '--output shares -- true', 'requires --exec'],
  ['tls', '--root --check', '--root cannot be combined'],
])('node %s %s names the conflict between its options', async (command, options, problem) => {
  const result = await quorateHere(['node', command, 'treasury', '--format', 'json', ...options.split(' ')], {
    cwd: await temporaryFolder(),
  });
  expect(errorCode(result)).toBe('usage');
  expect(result.stdout + result.stderr).toContain(problem);
});
