import { PassThrough } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, vi } from 'vitest';
import { createPrompts } from '../../../src/cli/terminal/prompts.ts';

const DAY_MS = 86_400_000;

/** Opens a prompt on a simulated terminal. */
function openPrompt(timeoutMs: number): { stdin: PassThrough; stderr: PassThrough; answer: Promise<unknown> } {
  const stdin = Object.assign(new PassThrough(), { isTTY: true, setRawMode: () => undefined });
  const stderr = Object.assign(new PassThrough({ encoding: 'utf8' }), { isTTY: true, columns: 80 });
  const streams = { stdin, stderr, signal: new AbortController().signal };
  const prompts = createPrompts(streams as unknown as Parameters<typeof createPrompts>[0]);
  prompts.patience(timeoutMs);
  return { stdin, stderr, answer: prompts.text('Name').catch((error: unknown) => error) };
}

// Node fires a timer above 2^31 ms immediately, and AbortSignal.timeout throws above 2^32 ms.
it.each([25, 69])('waits for an answer if the timeout is %i days', async (days) => {
  const { stdin, stderr, answer } = openPrompt(days * DAY_MS);
  await vi.waitUntil(() => stderr.readableLength > 0, { timeout: 4_000 });
  await sleep(50);
  stdin.write('Alice\n');
  expect(await answer).toBe('Alice');
});

it('fails when the timeout expires', async () => {
  expect(await openPrompt(20).answer).toMatchObject({ code: 'deadline-passed' });
});
