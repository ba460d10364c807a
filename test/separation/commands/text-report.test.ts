import { join } from 'node:path';
import { expect, it } from 'vitest';
import { quorateHere } from '../../support/quorate.ts';

const RELEASED = join(import.meta.dirname, '../../released/separation');

it('does not describe an old or missing export as unread', async () => {
  const { status, stdout, stderr } = await quorateHere(
    ['separation', 'prove', 'north.separation.json', '--unsigned', '--without-server', '--oldest', '1s'],
    { cwd: RELEASED },
  );
  expect([status, stderr]).toEqual([5, expect.stringContaining('separation-unproved')]);
  expect(stdout + stderr).not.toMatch(/unread|not read|not be read/i);
  const gaps = [...stdout.matchAll(/^UNPROVED [^(]+\(([a-z-]+)\)/gm)].map(([, code]) => code);
  expect(gaps).toEqual(expect.arrayContaining(['export-old', 'export-missing']));
});
