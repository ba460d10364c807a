import { spawn } from 'node:child_process';
import { Socket } from 'node:net';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { listenForStop, type Report, sendReport, type Variables } from './control.ts';
import { watchForJobEnd } from './job-end.ts';
import { STOP_SIGNALS, waitForExit } from './quorate.ts';

/*
 * The detached parent of the quorate that serves the later steps: `supervisor.ts FOLDER WORKER COMMAND...`. It reports to
 * the main step on descriptor 3, then keeps quorate's messages in memory until the post step connects.
 */

const HOLDER_PREFIX = '::holder::';
const MASK_PREFIX = '::add-mask::';
/** Limits the memory used by a long job whose renewals keep failing. The latest messages are kept. */
const MAX_PENDING_REPORTS = 1_000;
/** How long a process that quorate left behind may keep its output streams open. */
const OUTPUT_TIMEOUT_MS = 2_000;

const [folder = '', worker = '', program = '', ...args] = process.argv.slice(2);

const mainStep = new Socket({ fd: 3 }).on('error', () => undefined);
/** The step that is listening, if any. */
let step: Socket | undefined = mainStep;
const pending: Report[] = [];
let variables: Variables | undefined;
let streamsAwaited = 2;
let isStopping = false;
let hasExited = false;
/** No post step will ask for the report. */
let isAbandoned = false;

function report(one: Report): void {
  if (step !== undefined) sendReport(step, one);
  else if (pending.push(one) > MAX_PENDING_REPORTS) pending.shift();
}

function stop(): void {
  // A holder that exits by itself leaves status 0 in the receipt. Before it has started, only a signal stops quorate.
  if (streamsAwaited > 0 && !isStopping) quorate.kill('SIGTERM');
  isStopping = true;
  quorate.stdin.destroy();
  exitIfDone();
}

function abandon(): void {
  isAbandoned = true;
  stop();
}

function exitIfDone(): void {
  if (!hasExited) return;
  if (step !== undefined) step.end(() => process.exit());
  else if (isAbandoned) process.exit();
}

async function reportExit(status: number): Promise<void> {
  const early = step === undefined ? { early: new Date().toISOString() } : {};
  await Promise.race([closed, sleep(OUTPUT_TIMEOUT_MS)]);
  report({ type: 'exited', status, ...early });
  hasExited = true;
  exitIfDone();
}

function onOutput(line: string, isStderr: boolean): void {
  if (line.startsWith(HOLDER_PREFIX)) {
    const json = Buffer.from(line.slice(HOLDER_PREFIX.length), 'base64').toString();
    if (!isStderr) variables = JSON.parse(json) as Variables;
    streamsAwaited -= 1;
    if (streamsAwaited === 0 && variables !== undefined && !isStopping) report({ type: 'started', variables });
  } else if (isStderr || line.startsWith(MASK_PREFIX)) {
    // Other lines of standard output are dropped: quorate writes no messages there, and the holder writes secrets.
    report({ type: 'line', line });
  }
}

for (const signal of STOP_SIGNALS) process.on(signal, abandon);
watchForJobEnd(folder, worker === '' ? undefined : Number(worker), abandon);
listenForStop(folder, (postStep) => {
  step = postStep;
  for (const one of pending.splice(0)) report(one);
  stop();
});
createInterface({ input: mainStep })
  .on('error', () => undefined)
  .on('line', (request) => {
    if (request !== 'detach') stop();
    else if (!isStopping) {
      step = undefined;
      mainStep.end();
    }
  });
mainStep.on('close', () => {
  if (step !== mainStep) return;
  // The main step was killed before it had exported the variables.
  step = undefined;
  stop();
});

const quorate = spawn(program, args, { stdio: 'pipe' });
const closed = new Promise((resolve) => quorate.once('close', resolve));
for (const input of [quorate.stdout, quorate.stderr]) {
  createInterface({ input }).on('line', (line) => {
    onOutput(line, input === quorate.stderr);
  });
}

const status = await waitForExit(quorate).catch((error: unknown) => {
  report({ type: 'line', line: (error as Error).message });
  return 126;
});
await reportExit(status);
