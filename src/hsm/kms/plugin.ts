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
import { collectGarbageWhenIdle } from './idle-garbage-collection.ts';
import { createGrpcServer } from './grpc-server.ts';
import type { PinSource } from './configuration.ts';
import { formatProcessTitle } from './process-title.ts';
import { readWorkerThreadState } from './hsm-token-worker.ts';
import { createKmsMethods } from './grpc-methods.ts';

/** Where bin/build-kms.ts has sh put what standard error is at the start. */
const SERVER_LOG_DESCRIPTOR = 3;
/** The server waits 2 s after Shutdown before it kills; the answer to it has left after the first look. */
const [FAREWELL, LOOKS] = [50, 20];

/**
 * Runs the plugin until the server shuts it down or is gone. Resolves when the server knows where to connect.
 * @param program the file that this process runs; a part of it is the program of each token's thread.
 * @throws QuorateError `usage` when no server launched this, `file-invalid` for the folder of the socket.
 */
export async function runPlugin(
  env: Readonly<Record<string, string | undefined>>,
  program: PluginBundle,
): Promise<void> {
  // Before anything that takes time: the server may end meanwhile, and another process take its place.
  const parent = process.ppid;
  const launch = readPluginLaunchVariables(env);
  if ('refusal' in launch) throw new QuorateError('usage', launch.refusal);
  // Ctrl-C reaches the whole group, and systemd's SIGTERM the whole unit, before the server has finished with the seal.
  // The inspector, which shows memory to others, opens on SIGUSR1 unless somebody listens.
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGUSR1'] as const) process.on(signal, () => undefined);
  const folder = privateFolder(launch.socketParent);
  setLogDescriptor(SERVER_LOG_DESCRIPTOR);
  const pins = new Set<PinSource>();
  const forward = logPkcs11LibraryOutput(join(folder.path, 'messages'), writeToServerLog, () => readable(pins, env));
  const end = (): void => {
    forward();
    folder.remove();
    // A thread that hangs in a library would hold up any gentler end.
    process.kill(process.pid, 'SIGKILL');
  };
  const own = generatePluginCertificate();
  const methods = createKmsMethods({
    env,
    log: writeToServerLog,
    tell: (state) => {
      process.title = formatProcessTitle(program.file, state);
    },
    program: {
      threadCode: () => program.threadCode(),
      unpackAddon: () => program.unpackAddon(folder.path),
    },
    keepBack: (sources) => {
      for (const source of sources) pins.add(source);
    },
    shutdown: () => void leave(),
  });
  const server = createGrpcServer(own, launch.clientCertificate, methods, collectGarbageWhenIdle());
  await new Promise<void>((resolve, reject) => {
    server.once('error', (error) => {
      folder.remove();
      reject(createTempFolderError(dirname(folder.path), error));
    });
    server.listen(folder.socket, resolve);
  });
  const watch = watchParent(end, parent);
  // An end by SIGKILL is an error in the server's log, so it is kept for what does not end otherwise.
  async function leave(): Promise<void> {
    for (let look = 0; look < LOOKS && (look === 0 || readWorkerThreadState() === 'some'); look += 1)
      await sleep(FAREWELL);
    if (readWorkerThreadState() !== 'none') {
      end();
      return;
    }
    clearInterval(watch);
    server.close();
    setTimeout(end, FAREWELL * 2).unref();
  }
  process.on('uncaughtException', (error) => {
    writeToServerLog(
      'error',
      `an unexpected error (${error.name}); this is a bug, and the server will restart quorate-kms`,
    );
    end();
  });
  process.on('exit', () => {
    rmSync(folder.path, { recursive: true, force: true });
  });
  try {
    writeSync(1, formatHandshakeLine(folder.socket, own.der, launch.multiplexField));
  } catch {
    // The server has ended even before that, and nobody would ever connect.
    end();
  }
}

/** The PINs that can be had now: no library has seen the others. */
function readable(sources: Iterable<PinSource>, env: Readonly<Record<string, string | undefined>>): readonly Secret[] {
  return [...sources].flatMap((source) => {
    try {
      return [readPin(source, env)];
    } catch {
      return [];
    }
  });
}

const PARENT_POLL_INTERVAL_MS = 500;

/** A fresh folder for the socket, only for this user; `remove` may be called twice. */
function privateFolder(parent: string | undefined): {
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
      `${socket} is too long for a socket: set TMPDIR to a shorter path, in env of the plugin stanza`,
    );
  }
  return { path, socket, remove };
}

/** Calls `gone` once `parent`, which launched this process, has ended, however that happened. Returns the timer. */
function watchParent(gone: () => void, parent: number): NodeJS.Timeout {
  const timer = setInterval(() => {
    if (process.ppid === parent) return;
    clearInterval(timer);
    gone();
  }, PARENT_POLL_INTERVAL_MS);
  timer.unref();
  return timer;
}
