import { excludeMemoryFromCoreDumps } from '../core/platform/memory.ts';

/** The parts of `process` that are looked at and changed. */
type Guarded = Pick<NodeJS.Process, 'execArgv' | 'env' | 'on' | 'off' | 'exit'>;

/** Signals that a program which quorate runs may be sent, by way of quorate. */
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

/** Takes all signals that can be taken for `handler`, until what it returns is called. */
export type SignalInterceptor = (handler: (signal: NodeJS.Signals) => void) => () => void;

/** Flags that let another process look in, or write the heap to disk. */
const UNSAFE_NODE_FLAGS =
  /^--(inspect|abort-on-uncaught-exception|heapsnapshot|heap-prof|cpu-prof|report-|trace-|require|import|loader)/;

/** All that NODE_OPTIONS may hold: sizes, more trusted certificates, and warnings. Whatever is not known is refused. */
const SAFE_NODE_OPTIONS =
  /^--(max[-_](old|semi)[-_]space[-_]size=\d+|no-warnings|no-deprecation|disable-warning=\w+|use-(openssl|system|bundled)-ca|enable-source-maps|dns-result-order=\w+)$/;

/**
 * Closes what Node leaves open to others of the same user, as far as a program can do that from inside: no inspector
 * on SIGUSR1, no core dump of shared memory, no report files. The launcher clears hostile variables; without it they
 * are refused here.
 * @returns the signal that the first SIGINT, SIGTERM, SIGQUIT or SIGHUP aborts (a second one, but for SIGHUP, ends the
 *   process at once), and, where Node was started so that secrets could be read, why nothing is done.
 */
export function hardenProcess(guarded: Guarded): {
  readonly signal: AbortSignal;
  readonly refusal: string | undefined;
  /** For a command that runs a program: nothing is aborted, and this process does not end, while signals are taken. */
  readonly takeSignals: SignalInterceptor;
} {
  // Node opens its inspector on SIGUSR1 unless somebody listens (observed on Node 20 to 24).
  guarded.on('SIGUSR1', () => undefined);
  excludeMemoryFromCoreDumps();
  const controller = new AbortController();
  const stop = (): void => {
    if (controller.signal.aborted) guarded.exit(130);
    controller.abort();
  };
  // A terminal that closes says so through the shell and through the kernel: the second time is nobody's impatience.
  const hangUp = (): void => {
    controller.abort();
  };
  const own = [
    ['SIGINT', stop],
    ['SIGTERM', stop],
    ['SIGQUIT', stop],
    ['SIGHUP', hangUp],
  ] as const;
  const listen = (): void => {
    for (const [name, handler] of own) guarded.on(name, handler);
  };
  listen();
  const takeSignals: SignalInterceptor = (handler) => {
    // Somebody always listens: with the last listener Node drops a signal that came while it was busy, as when it starts.
    for (const name of FORWARDED_SIGNALS) guarded.on(name, handler);
    for (const [name, handler] of own) guarded.off(name, handler);
    return () => {
      listen();
      for (const name of FORWARDED_SIGNALS) guarded.off(name, handler);
    };
  };
  return { signal: controller.signal, refusal: findUnsafeNodeSetting(guarded), takeSignals };
}

/** Flags and variables are named, never their values. */
function findUnsafeNodeSetting({ execArgv, env }: Guarded): string | undefined {
  const flag = execArgv.find((one) => UNSAFE_NODE_FLAGS.test(one));
  if (flag !== undefined) return `Node.js was started with ${flag.split('=')[0] ?? flag}, which can expose secrets`;
  // NODE_DEBUG=http prints headers, and so tokens, from inside Node.
  const printing = ['NODE_DEBUG', 'NODE_DEBUG_NATIVE'].find((name) => (env[name] ?? '') !== '');
  if (printing !== undefined) return `${printing} is set, which can make Node.js print secrets`;
  const options = (env['NODE_OPTIONS'] ?? '').split(/\s+/).filter((one) => one !== '');
  if (options.every((one) => SAFE_NODE_OPTIONS.test(one))) return undefined;
  return 'NODE_OPTIONS contains an option that is not known to be safe and could expose secrets';
}
