import { expect, it } from 'vitest';
import { parsePsOutput } from '../../../src/core/platform/processes.ts';

it("reads the columns of macOS's ps, and leaves out zombies", () => {
  const output = [
    '  412     1   412     0 ??       Ss   Mon Mar  2 08:00:01 2026    ',
    ' 9051  9040  9050  9050 ttys003  S+   Tue Mar 10 10:15:00 2026    ',
    ' 9052  9051  9050     0 ttys003  Z+   Tue Mar 10 10:15:01 2026    ',
    '',
  ].join('\n');
  expect(parsePsOutput(output)).toEqual([
    { pid: 412, parent: 1, group: 412, foreground: 0, session: 412, startTime: Date.UTC(2026, 2, 2, 8, 0, 1) / 1000 },
    {
      pid: 9051,
      parent: 9040,
      group: 9050,
      foreground: 9050,
      session: 'ttys003',
      startTime: Date.UTC(2026, 2, 10, 10, 15) / 1000,
    },
  ]);
});
