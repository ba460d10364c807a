import { expect, it } from 'vitest';
import { parseProcSwaps, parseSwapUsage } from '../../../src/core/platform/memory.ts';

const HEAD = 'Filename\t\t\t\tType\t\tSize\t\tUsed\t\tPriority\n';

it('names the disks that memory may be written to', () => {
  const disks = '/dev/sda2 partition\t8388604\t\t0\t\t-2\n/srv/swap\\040file file\t1024\t\t0\t\t-3\n';
  expect(parseProcSwaps(HEAD + disks)).toEqual(['/dev/sda2', '/srv/swap file']);
});

it('names none where there are none, or only compressed memory', () => {
  for (const text of ['', HEAD, `${HEAD}/dev/zram0 partition\t8388604\t\t0\t\t100\n`])
    expect(parseProcSwaps(text)).toEqual([]);
});

it("trusts macOS's swap only if it is said to be encrypted", () => {
  const usage = 'total = 2048.00M  used = 1017.25M  free = 1030.75M';
  expect([`${usage}  (encrypted)\n`, usage, ''].map(parseSwapUsage)).toEqual([[], undefined, undefined]);
});
