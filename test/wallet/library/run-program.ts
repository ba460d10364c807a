import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { closeSync, openSync, unlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';

export interface ProgramResult {
  readonly status: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs a program. With a handover, it starts as under `quorate node boot --exec`: descriptor 3 is an unlinked file. */
export async function runProgram(
  [program = '', ...args]: readonly string[],
  handover?: object,
): Promise<ProgramResult> {
  const descriptors = handover === undefined ? [] : [openUnlinked(JSON.stringify(handover))];
  const env = { PATH: process.env['PATH'], ...(handover === undefined ? {} : { QUORATE_SHARES_FD: '3' }) };
  const child = spawn(program, args, { env, stdio: ['ignore', 'pipe', 'pipe', ...descriptors] });
  for (const descriptor of descriptors) closeSync(descriptor);
  const exit = new Promise<number | null>((resolve, reject) => child.on('close', resolve).on('error', reject));
  const [status, stdout, stderr] = await Promise.all([exit, text(child.stdout!), text(child.stderr!)]);
  return { status, stdout, stderr };
}

function openUnlinked(content: string): number {
  const file = join(tmpdir(), `quorate-handover-${randomUUID()}`);
  writeFileSync(file, content, { mode: 0o600, flag: 'wx' });
  try {
    return openSync(file, 'r');
  } finally {
    unlinkSync(file);
  }
}
