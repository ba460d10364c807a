import { excludeMemoryFromCoreDumps } from '../core/platform/memory.ts';

/** The parts of `process` that hardening reads or changes. */
type ProcessControls = Pick<NodeJS.Process, 'execArgv' | 'env' | 'on' | 'off' | 'exit'>;

/** Signals that quorate forwards to a program that it runs. */
const FORWARDED_SIGNALS = [
  'SIGINT',
  'SIGTERM',
  'SIGHUP',
  'SIGQUIT',
  'SIGUSR1',
  'SIGUSR2',
  'SIGCONT',
  'SIGALRM',
] as const;

/** Sends all forwarded signals to `handler` until the returned function is called. */
export type SignalInterceptor = (handler: (signal: NodeJS.Signals) => void) => () => void;

/** Flags that let another process inspect this one, or write the heap to disk. */
const UNSAFE_NODE_FLAGS =
  /^--(inspect|abort-on-uncaught-exception|heapsnapshot|heap-prof|cpu-prof|report-|trace-|require|import|loader)/;

/** Allowlist for NODE_OPTIONS, such as heap sizes, trusted CAs and warnings. Unknown options are rejected. */
const SAFE_NODE_OPTIONS =
  /^--(max[-_](old|semi)[-_]space[-_]size=\d+|no-warnings|no-deprecation|disable-warning=\w+|use-(openssl|system|bundled)-ca|enable-source-maps|dns-result-order=\w+)$/;

/**
 * Protects the process from other processes of the same user, as far as is possible from inside: no inspector on
 * SIGUSR1, and no memory in core dumps. The launcher clears unsafe variables; without the launcher they are rejected
 * here.
 * @returns the signal that the first SIGINT, SIGTERM, SIGQUIT or SIGHUP aborts (a second one, except SIGHUP, exits
 * immediately), and the reason for refusing to run if Node's settings could expose secrets.
 */
export function hardenProcess(proc: ProcessControls): {
  readonly signal: AbortSignal;
  readonly refusal: string | undefined;
  /**
   * For commands that run a program. While signals are intercepted, they neither abort `signal` nor end this process.
   */
  readonly takeSignals: SignalInterceptor;
} {
  // Node opens its inspector on SIGUSR1 unless there is a listener (observed on Node 20 to 24).
  proc.on('SIGUSR1', () => undefined);
  excludeMemoryFromCoreDumps();
  const controller = new AbortController();
  const stop = (): void => {
    if (controller.signal.aborted) proc.exit(130);
    controller.abort();
  };
  // A closing terminal sends SIGHUP twice, through the shell and the kernel, so the second must not force an exit.
  const onHangUp = (): void => {
    controller.abort();
  };
  const defaultHandlers = [
    ['SIGINT', stop],
    ['SIGTERM', stop],
    ['SIGQUIT', stop],
    ['SIGHUP', onHangUp],
  ] as const;
  const listen = (): void => {
    for (const [name, handler] of defaultHandlers) proc.on(name, handler);
  };
  listen();
  const takeSignals: SignalInterceptor = (handler) => {
    // Add before removing: without a listener, Node drops a signal that arrived while it was busy, such as at startup.
    for (const name of FORWARDED_SIGNALS) proc.on(name, handler);
    for (const [name, handler] of defaultHandlers) proc.off(name, handler);
    return () => {
      listen();
      for (const name of FORWARDED_SIGNALS) proc.off(name, handler);
    };
  };
  return { signal: controller.signal, refusal: findUnsafeNodeSetting(proc), takeSignals };
}

/** Describes an unsafe Node flag or variable by name, never by value. */
function findUnsafeNodeSetting({ execArgv, env }: ProcessControls): string | undefined {
  const flag = execArgv.find((one) => UNSAFE_NODE_FLAGS.test(one));
  if (flag !== undefined) return `Node.js was started with ${flag.split('=')[0] ?? flag}, which can expose secrets`;
  // NODE_DEBUG=http prints headers, and so tokens, from inside Node.
  const debugVariable = ['NODE_DEBUG', 'NODE_DEBUG_NATIVE'].find((name) => (env[name] ?? '') !== '');
  if (debugVariable !== undefined) return `${debugVariable} is set, which can make Node.js print secrets`;
  const options = (env['NODE_OPTIONS'] ?? '').split(/\s+/).filter((one) => one !== '');
  if (options.every((one) => SAFE_NODE_OPTIONS.test(one))) return undefined;
  return 'NODE_OPTIONS contains an option that is not known to be safe and could expose secrets';
}
