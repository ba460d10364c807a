import { mkdtempSync, rmSync, writeSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { tmpdir } from 'node:os';
import { QuorateError } from '../../core/errors.ts';
import { MAX_SOCKET_PATH_BYTES } from '../../core/platform/system.ts';
import type { Secret } from '../../core/secret.ts';
import { formatHandshakeLine, readPluginLaunchVariables, generatePluginCertificate } from './handshake.ts';
import { logPkcs11LibraryOutput, setLogDescriptor, writeToServerLog } from './log.ts';
import { type PluginBundle, createTempFolderError } from './plugin-bundle.ts';
import { readPin } from './pin.ts';
import { collectGarbageWhenIdle } from './free-memory-when-idle.ts';
import { createGrpcServer } from './grpc-server.ts';
import type { PinSource } from './configuration.ts';
import { formatProcessTitle } from './process-title.ts';
import { readWorkerThreadState } from './hsm-token-worker.ts';
import { createKmsMethods } from './grpc-methods.ts';

/** The descriptor to which the sh wrapper from bin/build-kms.ts duplicates the original standard error. */
const SERVER_LOG_DESCRIPTOR = 3;
/**
 * The shutdown poll interval in milliseconds, and the poll limit. The server waits 2 s after Shutdown before it kills
 * the plugin; the response to Shutdown is sent during the first interval.
 */
const [SHUTDOWN_POLL_INTERVAL_MS, MAX_SHUTDOWN_POLLS] = [50, 20];

/**
 * Runs the plugin until the server shuts it down or exits. Resolves once the handshake is written.
 * @param program the running plugin file, which also contains the code of the HSM tokens' threads.
 * @throws QuorateError `usage` if no server launched this process, `file-invalid` for the socket's folder.
 */
export async function runPlugin(
  env: Readonly<Record<string, string | undefined>>,
  program: PluginBundle,
): Promise<void> {
  // Read this first: if the server exits meanwhile, another process becomes the parent.
  const parent = process.ppid;
  const launch = readPluginLaunchVariables(env);
  if ('refusal' in launch) throw new QuorateError('usage', launch.refusal);
  // Ctrl-C reaches the whole group, and systemd's SIGTERM the whole unit, before the server has finished with the seal.
  // Without a listener, SIGUSR1 opens the inspector, which exposes memory.
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGUSR1'] as const) process.on(signal, () => undefined);
  const folder = createSocketFolder(launch.socketParent);
  setLogDescriptor(SERVER_LOG_DESCRIPTOR);
  const pins = new Set<PinSource>();
  const forward = logPkcs11LibraryOutput(join(folder.path, 'messages'), writeToServerLog, () =>
    readAvailablePins(pins, env),
  );
  const terminate = (): void => {
    forward();
    folder.remove();
    // A thread that hangs in a library would block a graceful exit.
    process.kill(process.pid, 'SIGKILL');
  };
  const certificate = generatePluginCertificate();
  const methods = createKmsMethods({
    env,
    log: writeToServerLog,
    onHealthChange: (state) => {
      process.title = formatProcessTitle(program.file, state);
    },
    program: {
      threadCode: () => program.threadCode(),
      unpackAddon: () => program.unpackAddon(folder.path),
    },
    registerPinSources: (sources) => {
      for (const source of sources) pins.add(source);
    },
    shutdown: () => void shutDown(),
  });
  const server = createGrpcServer(certificate, launch.clientCertificate, methods, collectGarbageWhenIdle());
  await new Promise<void>((resolve, reject) => {
    server.once('error', (error) => {
      folder.remove();
      reject(createTempFolderError(dirname(folder.path), error));
    });
    server.listen(folder.socket, resolve);
  });
  const parentTimer = watchParent(terminate, parent);
  // The server logs an exit by SIGKILL as an error, so it is used only if the process does not exit otherwise.
  async function shutDown(): Promise<void> {
    for (let poll = 0; poll < MAX_SHUTDOWN_POLLS && (poll === 0 || readWorkerThreadState() === 'some'); poll += 1)
      await sleep(SHUTDOWN_POLL_INTERVAL_MS);
    if (readWorkerThreadState() !== 'none') {
      terminate();
      return;
    }
    clearInterval(parentTimer);
    server.close();
    setTimeout(terminate, SHUTDOWN_POLL_INTERVAL_MS * 2).unref();
  }
  process.on('uncaughtException', (error) => {
    writeToServerLog(
      'error',
      `an unexpected error (${error.name}); this is a bug, and the server will restart quorate-kms`,
    );
    terminate();
  });
  process.on('exit', () => {
    rmSync(folder.path, { recursive: true, force: true });
  });
  try {
    writeSync(1, formatHandshakeLine(folder.socket, certificate.der, launch.multiplexField));
  } catch {
    // The server has already exited, so no client will connect.
    terminate();
  }
}

/** Returns the PINs that are currently readable. No library has seen the others. */
function readAvailablePins(
  sources: Iterable<PinSource>,
  env: Readonly<Record<string, string | undefined>>,
): readonly Secret[] {
  return [...sources].flatMap((source) => {
    try {
      return [readPin(source, env)];
    } catch {
      return [];
    }
  });
}

const PARENT_POLL_INTERVAL_MS = 500;

/** Creates a private folder for the socket. `remove` may be called twice. */
function createSocketFolder(parent: string | undefined): {
  readonly socket: string;
  readonly path: string;
  remove(): void;
} {
  let path: string;
  try {
    path = mkdtempSync(join(parent ?? tmpdir(), 'quorate-kms-'));
  } catch (error) {
    throw createTempFolderError(parent ?? tmpdir(), error);
  }
  const remove = (): void => {
    rmSync(path, { recursive: true, force: true });
  };
  const socket = join(path, 'kms.sock');
  if (Buffer.byteLength(socket) > MAX_SOCKET_PATH_BYTES) {
    remove();
    throw new QuorateError(
      'file-invalid',
      `${socket} is too long for a socket: set TMPDIR to a shorter path in the plugin stanza's env setting`,
    );
  }
  return { path, socket, remove };
}

/** Calls `onExit` once `parent`, which launched this process, has exited for any reason. Returns the timer. */
function watchParent(onExit: () => void, parent: number): NodeJS.Timeout {
  const timer = setInterval(() => {
    if (process.ppid === parent) return;
    clearInterval(timer);
    onExit();
  }, PARENT_POLL_INTERVAL_MS);
  timer.unref();
  return timer;
}
