import { spawn } from 'node:child_process';

/** Reads its target, then waits for end of file on standard input, which means that quorate has died. */
const SCRIPT = `trap '' PIPE; read -r target || exit; read -r _; kill -s TERM -- "$target" 2>/dev/null || exit
echo 'warning  quorate was killed: terminating its program' >&2; exec 2>&-
for _ in 1 2 3 4 5 6 7 8 9 10; do sleep 1; kill -s 0 -- "$target" || exit; done; kill -s KILL -- "$target"`;

/** A process that terminates a program if quorate is killed, because the program's credentials are then not renewed. */
export interface ChildWatchdog {
  /** @param target a PID, or a negative process group ID. */
  watch(target: number): void;
  dismiss(): void;
}

/** Call it before starting the program, so that the program is not left unguarded while the guard starts. */
export function startChildWatchdog(): ChildWatchdog {
  // A separate session shields the guard from signals sent to quorate's process group.
  const guard = spawn('/bin/sh', ['-c', SCRIPT], { stdio: ['pipe', 'ignore', 'inherit'], detached: true, env: {} });
  guard.on('error', () => undefined);
  guard.stdin.on('error', () => undefined);
  guard.unref();
  return {
    watch: (target) => void guard.stdin.write(`${target}\n`),
    dismiss() {
      guard.kill('SIGKILL');
      guard.stdin.destroy();
    },
  };
}
