import { connect, type Socket } from 'node:net';
import { isQuorateError, isNoResponseError, QuorateError } from '../../core/errors.ts';
import { systemClock } from '../../core/retry.ts';
import { type Kubectl, KUBECTL_TIMEOUT_MS, type KubectlExit, type KubectlProcess } from './kubectl.ts';

/** The time that kubectl gets to exit and report why a connection broke. */
const EXIT_TIMEOUT_MS = 1000;
/** A forward younger than this is kept after a timeout: starting kubectl may have used up the request's time. */
const MIN_FORWARD_AGE_MS = 10_000;
const LOOPBACK = '127.0.0.1';

interface ForwardTarget {
  readonly kubectl: Kubectl;
  readonly pod: string;
  readonly port: number;
}

/**
 * TCP connections to one pod. `kubectl port-forward` is started on demand, and again after it has exited: it exits at the
 * first connection that the pod refuses (1.34), and never follows a recreated pod.
 */
export class PortForwarder {
  readonly #target: ForwardTarget;
  readonly #running = new Set<Forward>();
  #current: Forward | undefined;

  constructor(target: ForwardTarget) {
    this.#target = target;
  }

  /**
   * @returns a socket that is still connecting.
   * @throws QuorateError `server-unreachable`, `server-timeout`, or as `Kubectl.describeFailure`.
   */
  async connect(): Promise<Socket> {
    if (this.#current?.isUsable !== true) {
      const forward = new Forward(this.#target);
      this.#current = forward;
      this.#running.add(forward);
      void forward.failure.then(() => this.#running.delete(forward));
    }
    return this.#current.connect();
  }

  /** Replaces the error of a broken connection with kubectl's reason. The next connection gets a new kubectl. */
  async diagnose(error: unknown): Promise<unknown> {
    const forward = this.#current;
    if (!isNoResponseError(error) || forward?.listeningSince === undefined) return error;
    if (isQuorateError(error, 'server-timeout')) {
      if (Date.now() - forward.listeningSince > MIN_FORWARD_AGE_MS) forward.retire();
      return error;
    }
    const sleepController = new AbortController();
    const failure = await Promise.race([forward.failure, systemClock.sleep(EXIT_TIMEOUT_MS, sleepController.signal)]);
    sleepController.abort();
    forward.retire();
    // Callers retry only unanswered requests, and a new kubectl reports any other problem again.
    return isNoResponseError(failure) ? failure : error;
  }

  /** Stops kubectl. The forwarder can be used again. */
  close(): void {
    for (const forward of this.#running) forward.stop();
    this.#current = undefined;
  }
}

/** One `kubectl port-forward` process. */
class Forward {
  /** Resolves when kubectl has exited, with the reason. */
  readonly failure: Promise<QuorateError>;
  isUsable = true;
  listeningSince: number | undefined;
  readonly #child: KubectlProcess;
  /** Undefined if kubectl exits before it listens. */
  readonly #localPort: Promise<number | undefined>;
  #openSockets = 0;

  constructor(target: ForwardTarget) {
    const { kubectl, pod, port } = target;
    let resolvePort: (port?: number) => void;
    this.#localPort = new Promise((resolve) => (resolvePort = resolve));
    let output = '';
    this.#child = kubectl.start(['port-forward', `--address=${LOOPBACK}`, `pod/${pod}`, `:${port}`], (text) => {
      if (this.listeningSince !== undefined) return;
      output += text;
      const [, localPort] = /^Forwarding from 127\.0\.0\.1:(\d+) /m.exec(output) ?? [];
      if (localPort === undefined) return;
      this.listeningSince = Date.now();
      clearTimeout(timer);
      resolvePort(Number(localPort));
    });
    this.#child.unref();
    let timeoutError: QuorateError | undefined;
    const timer = setTimeout(() => {
      timeoutError = kubectl.describeTimeout(`reach ${pod}`);
      this.stop();
    }, KUBECTL_TIMEOUT_MS).unref();
    this.failure = this.#child.exited.then((exit) => {
      clearTimeout(timer);
      this.isUsable = false;
      resolvePort();
      return timeoutError ?? describeExit(target, exit);
    });
  }

  async connect(): Promise<Socket> {
    const port = await this.#localPort;
    // Once kubectl is gone, its port may belong to another program.
    if (port === undefined || !this.isUsable) throw await this.failure;
    this.#openSockets += 1;
    return connect({ host: LOOPBACK, port }).once('close', () => {
      this.#openSockets -= 1;
      if (!this.isUsable) this.retire();
    });
  }

  /** Takes no new connections, and stops after the last open one: that may be carrying a share or a snapshot. */
  retire(): void {
    this.isUsable = false;
    if (this.#openSockets === 0) this.stop();
  }

  stop(): void {
    this.isUsable = false;
    this.#child.stop();
  }
}

function describeExit({ kubectl, pod, port }: ForwardTarget, exit: KubectlExit): QuorateError {
  const unreachable = (problem: string, hint: string): QuorateError =>
    new QuorateError('server-unreachable', `${pod} ${problem}`, { hint });
  const { stderr } = exit;
  if (stderr.includes(`pods "${pod}" not found`)) {
    const hint = `Wait until its StatefulSet has created the pod, or find the cause: ${kubectl.formatCommand('describe statefulsets')}`;
    return unreachable(`does not exist in the namespace ${kubectl.namespace}`, hint);
  }
  const [, phase] = /pod is not running\. Current status=(\w+)/.exec(stderr) ?? [];
  if (phase !== undefined) {
    const hint = `Wait until the pod runs, or find the cause: ${kubectl.formatCommand(`describe pod ${pod}`)}`;
    return unreachable(`is not running: the pod is ${phase}`, hint);
  }
  if (/error forwarding port .*connection refused/i.test(stderr)) {
    const hint = `Wait until the server has started, or read its log: ${kubectl.formatCommand(`logs ${pod}`)}. If it listens on another port, set kubernetes.port in quorate.yaml.`;
    return unreachable(`refused the connection on port ${port}`, hint);
  }
  if (stderr.includes('lost connection to pod')) {
    const hint = `Run the command again. If the pod keeps restarting, find the cause: ${kubectl.formatCommand(`describe pod ${pod}`)}`;
    return unreachable('is unreachable: kubectl lost its connection to the pod', hint);
  }
  return kubectl.describeFailure(exit, `reach ${pod}`);
}
