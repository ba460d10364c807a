// Servers: none
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { closeSync, openSync, readFileSync, readSync } from 'node:fs';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { temporaryFolder } from './support/cluster.ts';

const FILES = join(import.meta.dirname, '../src/core/files/files.ts');
const CHUNK = 1 << 20;
/** Has the garbage collector move what it can move. */
const LITTER = 'for (let i = 0; i < 2_000_000; i += 1) globalThis.litter = [i];';

/** How often the bytes are in the memory that a process can write to. */
function copiesIn(pid: number, bytes: Buffer): number {
  const memory = openSync(`/proc/${pid}/mem`, 'r');
  const buffer = Buffer.alloc(CHUNK + bytes.length);
  let copies = 0;
  try {
    for (const line of readFileSync(`/proc/${pid}/maps`, 'latin1').split('\n')) {
      const [, from = '', to = ''] = /^([0-9a-f]+)-([0-9a-f]+) rw/.exec(line) ?? [];
      if (from === '' || line.endsWith('[vvar]')) continue;
      for (let at = BigInt(`0x${from}`); at < BigInt(`0x${to}`); at += BigInt(CHUNK)) {
        const length = Math.min(buffer.length, Number(BigInt(`0x${to}`) - at));
        let read: number;
        try {
          read = readSync(memory, buffer, 0, length, at);
        } catch {
          break; // memory that is reserved and not there
        }
        copies += count(buffer.subarray(0, read), bytes);
      }
    }
  } finally {
    closeSync(memory);
  }
  return copies;
}

function count(buffer: Buffer, bytes: Buffer): number {
  let found = 0;
  for (let at = buffer.indexOf(bytes); at !== -1; at = buffer.indexOf(bytes, at + 1)) found += 1;
  return found;
}

/** The copies of a share in a process that has run `script` with `secret` in scope of it, and waits. */
async function copiesAfter(script: string): Promise<number> {
  const folder = await temporaryFolder();
  // So short that small arrays of bytes could lie where the garbage collector moves things, and leaves copies.
  const share = randomBytes(33).toString('base64');
  const file = join(folder, 'share');
  await writeFile(file, `${share}\n`, { mode: 0o600 });
  const input = openSync(file, 'r');
  const program = `
    const files = await import(${JSON.stringify(FILES)});
    ${script}
    console.log('ready');
    setInterval(() => globalThis.kept, 1000);`;
  const child = spawn(process.execPath, ['--input-type=module', '-e', program, file], {
    stdio: ['ignore', 'pipe', 'inherit', input],
  });
  const { stdout } = child;
  if (stdout === null) throw new Error('there is no pipe');
  closeSync(input);
  onTestFinished(async () => {
    child.kill('SIGKILL');
    await rm(folder, { recursive: true, force: true });
  });
  await new Promise<void>((resolve, reject) => {
    stdout.once('data', () => {
      resolve();
    });
    child.once('exit', () => {
      reject(new Error('the process ended'));
    });
  });
  return copiesIn(child.pid ?? 0, Buffer.from(share));
}

it.each([
  ['a file', 'const secret = await files.readSecretFile(process.argv[1]);'],
  ['a descriptor', 'const secret = await files.readSecretFromFd(3);'],
])('a share from %s is nowhere in memory once it was wiped', async (_, read) => {
  expect(await copiesAfter(`${read} ${LITTER} secret.wipe();`)).toBe(0);
});

it('a share that is kept is found', async () => {
  const keep = 'globalThis.kept = await files.readSecretFile(process.argv[1]);';
  expect(await copiesAfter(keep)).toBeGreaterThan(0);
});
