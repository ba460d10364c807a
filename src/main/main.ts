import { main, reportOutputFailure } from './command-table.ts';
import { hardenProcess } from '../cli/process-hardening.ts';

const { signal, refusal, takeSignals } = hardenProcess(process);

/** Whether a write to standard output or standard error has failed. */
let hasWriteFailed = false;

/** Returns a getter that opens the stream on first use, because opening is slow, and caches it. */
function openLazily(open: () => NodeJS.WriteStream, onError: (error: Error) => void): () => NodeJS.WriteStream {
  let stream: NodeJS.WriteStream | undefined;
  // The reader may exit early (`quorate help | head`). The remaining output is then discarded silently.
  return () =>
    (stream ??= open().on('error', (error: NodeJS.ErrnoException) => {
      if (error.code === 'EPIPE' || hasWriteFailed) return;
      hasWriteFailed = true;
      process.exitCode ||= 1;
      onError(error);
    }));
}

const stderr = openLazily(
  () => process.stderr,
  () => undefined,
);
const stdout = openLazily(
  () => process.stdout,
  (error) => {
    void reportOutputFailure(error, stderr());
  },
);
if (refusal !== undefined) {
  stderr().write(
    `error  environment-hostile: ${refusal}\nhint   Start quorate with its launcher script, bin/quorate.\n`,
  );
  process.exitCode = 1;
} else {
  void main(process.argv.slice(2), {
    env: process.env,
    cwd: process.cwd(),
    // Opened only by a command that reads it.
    get stdin() {
      return process.stdin;
    },
    get stdout() {
      return stdout();
    },
    get stderr() {
      return stderr();
    },
    signal,
    takeSignals,
  }).then((exit) => {
    process.exitCode = exit === 0 && hasWriteFailed ? 1 : exit;
  });
}
