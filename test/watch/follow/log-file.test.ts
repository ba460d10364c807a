import { execFileSync, spawnSync } from 'node:child_process';
import {
  appendFileSync,
  closeSync,
  copyFileSync,
  mkdtempSync,
  openSync,
  readFileSync,
  renameSync,
  rmSync,
  truncateSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { gzipSync } from 'node:zlib';
import fc from 'fast-check';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { LogFileFollower, type LogCheckpoint } from '../../../src/watch/follow/log-file.ts';

const NOW = Date.UTC(2026, 11, 24);

let folder: string;
let path: string;
let written: number;
let log: LogFileFollower;
let seen: string[];

beforeEach(() => {
  begin();
});
afterEach(() => {
  end();
});

function begin(): void {
  folder = mkdtempSync(join(tmpdir(), 'quorate-test-'));
  path = join(folder, 'audit.log');
  written = 0;
  seen = [];
  writeFileSync(path, '');
  log = new LogFileFollower(path, undefined, NOW);
}

function end(): void {
  log.close();
  rmSync(folder, { recursive: true });
}

/** A server that keeps its file open writes on into it, whatever that is called: `file`. */
function write(file = path): void {
  written += 1;
  const time = new Date(NOW + written * 1000).toISOString();
  const request = { id: written.toString(), operation: 'read', path: 'kv/a' };
  appendFileSync(file, `${JSON.stringify({ time, type: 'response', request })}\n`);
}

async function read(): Promise<void> {
  for (let found = await log.next(0); found !== undefined; found = await log.next(0)) {
    seen.push(...found.map(({ entry }) => entry.request.id ?? ''));
  }
}

/** As after a crash, or a restart: nothing is left but what was saved. */
function restart(): void {
  const memory = JSON.parse(JSON.stringify(log.save())) as LogCheckpoint;
  log.close();
  log = new LogFileFollower(path, memory, NOW + 1_000_000);
}

const all = (): string[] => Array.from({ length: written }, (_, index) => (index + 1).toString());

describe('a followed log', () => {
  it('begins at its end', async () => {
    write();
    log.close();
    log = new LogFileFollower(path, undefined, NOW);
    write();
    await read();
    expect(seen).toEqual(['2']);
  });

  it('is followed when it is renamed, also where the server writes on into the old file', async () => {
    write();
    await read();
    write();
    renameSync(path, `${path}.1`);
    write(`${path}.1`);
    writeFileSync(path, '');
    await read();
    write(`${path}.1`);
    write();
    await read();
    expect([seen, log.takeLost()]).toEqual([all(), false]);
  });

  it('is found in the rotated file at the first start, if the server got no signal', async () => {
    write();
    renameSync(path, `${path}.1`);
    writeFileSync(path, '');
    log.close();
    log = new LogFileFollower(path, undefined, NOW);
    write(`${path}.1`);
    await read();
    expect(seen).toEqual(['2']);
  });

  it('counts as deleted after one write into a deleted file, and not after a mere deletion', async () => {
    write();
    const server = openSync(path, 'a');
    // File times advance in ticks of the kernel.
    await pause(30);
    unlinkSync(path);
    writeFileSync(path, '');
    await read();
    expect(log.state).toBe('there');
    await pause(30);
    appendFileSync(server, '\n');
    closeSync(server);
    expect(log.state).toBe('deleted');
    write();
    expect(log.state).toBe('there');
  });

  it('is followed when it is copied and emptied, with what was not read yet', async () => {
    write();
    await read();
    write();
    copyFileSync(path, `${path}.1`);
    truncateSync(path);
    write();
    write();
    write();
    await read();
    await read();
    expect([seen, log.takeLost()]).toEqual([all(), false]);
  });

  it('goes on after a restart, whatever was rotated and compressed meanwhile', async () => {
    write();
    write();
    await read();
    const memory = log.save();
    write();
    renameSync(path, `${path}.3`);
    writeFileSync(`${path}.3.gz`, gzipSync(readFileSync(`${path}.3`)));
    unlinkSync(`${path}.3`);
    write(`${path}.2`);
    write(`${path}.1`);
    write();
    log.close();
    log = new LogFileFollower(path, memory, NOW);
    await read();
    restart();
    await read();
    expect([seen, log.takeLost()]).toEqual([all(), false]);
  });

  it.for(['zstd', 'xz', 'bzip2'])('goes on after a restart in a file compressed by %s', async (program, { skip }) => {
    skip(spawnSync(program, ['--help']).error !== undefined);
    write();
    await read();
    write();
    writeFileSync(`${path}.1`, execFileSync(program, ['-c', path]));
    unlinkSync(path);
    write();
    restart();
    await read();
    expect([seen, log.takeLost()]).toEqual([all(), false]);
  });

  it('is another one with the same inode', async () => {
    write();
    await read();
    const memory = log.save();
    log.close();
    truncateSync(path);
    write();
    write();
    log = new LogFileFollower(path, memory, NOW);
    await read();
    expect([seen, log.takeLost()]).toEqual([all(), true]);
  });

  it('says when it was deleted, and what nobody can read any more', async () => {
    write();
    await read();
    unlinkSync(path);
    expect(log.state).toBe('deleted');
    restart();
    expect([log.state, log.takeLost()]).toEqual(['missing', true]);
  });

  it('counts the unfinished last line of a rotated file as unreadable', async () => {
    write();
    appendFileSync(path, '{"time":"20');
    await read();
    renameSync(path, `${path}.1`);
    write();
    await read();
    await log.next(120_000);
    expect([seen, log.takeUnreadable()]).toEqual([all(), 1]);
  });

  it('gives a line only once it is whole', async () => {
    write();
    const line = readFileSync(path);
    writeFileSync(path, line.subarray(0, 40));
    await read();
    restart();
    expect(seen).toEqual([]);
    appendFileSync(path, line.subarray(40));
    await read();
    expect(seen).toEqual(['1']);
  });

  it('gives each line once, in whatever order all this happens', async () => {
    let rotated = 0;
    const steps: Readonly<Record<string, () => Promise<void> | void>> = {
      write: () => {
        write();
      },
      read,
      restart,
      rename: () => {
        renameSync(path, `${path}.${(rotated += 1)}`);
        writeFileSync(path, '');
      },
      copy: () => {
        copyFileSync(path, `${path}.${(rotated += 1)}`);
        truncateSync(path);
      },
      compress: () => {
        const old = `${path}.${rotated}`;
        if (rotated === 0) return;
        writeFileSync(`${old}.gz`, gzipSync(readFileSync(old)));
        unlinkSync(old);
        rotated += 1;
        writeFileSync(`${path}.${rotated}`, '');
      },
    };
    await fc.assert(
      fc.asyncProperty(fc.array(fc.constantFrom(...Object.keys(steps)), { maxLength: 30 }), async (names) => {
        end();
        begin();
        rotated = 0;
        for (const name of names) await steps[name]?.();
        await read();
        expect([[...seen].sort(), log.takeLost()]).toEqual([all().sort(), false]);
      }),
      { numRuns: 100 },
    );
  });
});
