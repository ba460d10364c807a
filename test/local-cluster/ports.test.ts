import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { reserveFreePorts, releasePorts } from '../../src/local-cluster/ports.ts';

/** Without reservations, two sets of this size would have about 15 ports in common. */
const COUNT = 300;

it('gives another process none of the ports that it has reserved', async () => {
  const own = new Set(await reserveFreePorts(COUNT));
  const module = JSON.stringify(new URL('../../src/local-cluster/ports.ts', import.meta.url).href);
  const script = `import { reserveFreePorts } from ${module}; console.log(JSON.stringify(await reserveFreePorts(${COUNT})));`;
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', script]);
  await releasePorts();
  const other = JSON.parse(stdout) as number[];
  expect([own.size, other.length]).toEqual([COUNT, COUNT]);
  expect(other.filter((port) => own.has(port))).toEqual([]);
});
