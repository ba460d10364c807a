import { spawn, spawnSync } from 'node:child_process';
import { readdir, writeFile } from 'node:fs/promises';
import { once } from 'node:events';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { QuorateError } from '../../../src/core/errors.ts';
import { withFileLock } from '../../../src/core/files/file-lock.ts';
import { openNodeStateFile } from '../../../src/wallet/shares/node-key-files.ts';
import { runNextRefreshStep } from '../../../src/wallet/shares/refresh-steps.ts';
import { makeWorld } from '../../wallet/shares/simulated-wallet.ts';
import { temporaryFolder } from '../../support/cluster.ts';
import { abandonRefreshOrLostShare } from '../../../src/wallet/shares/abandon-refresh.ts';

const busy = (): QuorateError => new QuorateError('node-busy', 'another is at it');
const calm = { patience: 60_000, busy };

describe('what a process does alone', { timeout: 60_000 }, () => {
  it('nobody else does meanwhile', async () => {
    const folder = await temporaryFolder();
    let inside = 0;
    let most = 0;
    const work = async (): Promise<void> => {
      inside += 1;
      most = Math.max(most, inside);
      await readdir(folder);
      await new Promise((resolve) => setImmediate(resolve));
      inside -= 1;
    };
    await Promise.all(Array.from({ length: 8 }, () => withFileLock(join(folder, 'a.lock'), calm, work)));
    expect(most).toBe(1);
    expect(await readdir(folder)).toEqual([]);
  });

  it('blocks nobody who does the same elsewhere, or when it is over, however it ended', async () => {
    const folder = await temporaryFolder();
    const failing = withFileLock(join(folder, 'a.lock'), calm, () => Promise.reject(new Error('no')));
    await expect(failing).rejects.toThrow('no');
    const nested = () => withFileLock(join(folder, 'b.lock'), calm, () => Promise.resolve('both'));
    expect(await withFileLock(join(folder, 'a.lock'), calm, nested)).toBe('both');
  });

  it('is refused to the next one who has no patience, and goes on itself', async () => {
    const lock = join(await temporaryFolder(), 'a.lock');
    const hasty = { patience: 0, busy };
    const second = (): Promise<unknown> => withFileLock(lock, hasty, () => Promise.resolve('second'));
    expect(
      await withFileLock(lock, hasty, async () => {
        await expect(second()).rejects.toMatchObject({ code: 'node-busy' });
        return 'first';
      }),
    ).toBe('first');
    expect(await second()).toBe('second');
  });

  it('is over when the process is killed', async () => {
    const folder = await temporaryFolder();
    const lock = join(folder, 'a.lock');
    const module_ = new URL('../../../src/core/files/file-lock.ts', import.meta.url).href;
    const script = `import { withFileLock } from ${JSON.stringify(module_)};
      await withFileLock(${JSON.stringify(lock)}, { patience: 0 }, () => { console.log('held'); return new Promise((r) => setTimeout(r, 1e8)); });`;
    const child = spawn(process.execPath, ['--input-type=module', '-e', script], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    await once(child.stdout, 'data');
    let killed = false;
    const waiting = withFileLock(lock, calm, () => Promise.resolve(killed));
    expect((await readdir(folder)).length).toBeGreaterThan(0);
    killed = true;
    child.kill('SIGKILL');
    expect(await waiting).toBe(true);
    expect(await readdir(folder)).toEqual([]);
  });

  it('is not what a process left that has gone, even when another has its number', async () => {
    const folder = await temporaryFolder();
    const lock = join(folder, 'a.lock');
    const { pid } = spawnSync('true');
    for (const left of [`${pid}.1.aa`, `${process.pid}.1.bb`]) await writeFile(`${lock}.${left}`, '');
    expect(await withFileLock(lock, calm, () => readdir(folder))).toHaveLength(1);
  });
});

it('a node that is told to sign and to give up at once does one of them', { timeout: 60_000 }, async () => {
  for (let time = 0; time < 8; time += 1) {
    const { wallet, north, stageAll, carry } = makeWorld(['north', 'south']);
    await stageAll(1);
    carry();
    const state = openNodeStateFile(await temporaryFolder(), 'treasury');
    await state.write({ committed: 0 });
    const node = { ...north.over(), state };
    const both = [runNextRefreshStep(wallet, node), abandonRefreshOrLostShare(wallet, node, 1)];
    await Promise.allSettled(time % 2 === 0 ? both : both.reverse());
    const kinds = north.disk.statements.filter((one) => one.node === 'north').map(({ kind }) => kind);
    expect(kinds.filter((kind) => kind === 'commit' || kind === 'abandoned')).toHaveLength(1);
  }
});
