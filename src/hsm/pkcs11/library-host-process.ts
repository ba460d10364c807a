import { QuorateError } from '../../core/errors.ts';
import type { Secret } from '../../core/secret.ts';
import { loadPkcs11js } from './addon.ts';
import { openPkcs11Library, type Pkcs11Library } from './library.ts';
import type { Pkcs11Session } from './session.ts';
import {
  serialiseError,
  type UnixUserAndGroupIds,
  type Pkcs11ChildProcessReply,
  type Pkcs11ChildProcessRequest,
  deserialiseSecrets,
} from './ipc-messages.ts';

/*
 * The child process that hosts a PKCS#11 library for `isolated-library.ts`. It is started with an IPC channel and exits
 * when that closes. If a vendor's library hangs or crashes here, the parent notices and kills the process.
 */

let library: Pkcs11Library | undefined;
const sessions = new Map<number, Pkcs11Session>();
let lastSessionId = 0;

function handleRequest({ on, method, args }: Pkcs11ChildProcessRequest): unknown {
  if (on === 'process') {
    const [path, user] = args as [string, UnixUserAndGroupIds | undefined];
    if (user !== undefined) dropPrivileges(user);
    library = openPkcs11Library(path);
    return undefined;
  }
  if (library === undefined) throw new QuorateError('bug', 'the PKCS#11 library was used before it was opened');
  if (on === 'library') {
    if (method !== 'openSession') return callMethod(library, method, args);
    lastSessionId += 1;
    sessions.set(lastSessionId, library.openSession(...(args as Parameters<Pkcs11Library['openSession']>)));
    return lastSessionId;
  }
  const session = sessions.get(on);
  if (session === undefined) throw new QuorateError('bug', 'the PKCS#11 session is not open');
  if (method === 'close') sessions.delete(on);
  return callMethod(session, method, args);
}

function dropPrivileges({ uid, gids }: UnixUserAndGroupIds): void {
  // Load quorate's addon first, because the target user may not be allowed to read it.
  loadPkcs11js();
  process.setgroups?.([...gids]);
  process.setgid?.(gids[0] ?? uid);
  process.setuid?.(uid);
}

function callMethod(target: object, method: string, args: readonly unknown[]): unknown {
  const member: unknown = Reflect.get(target, method);
  if (typeof member !== 'function') throw new QuorateError('bug', `unknown PKCS#11 method ${method}`);
  return Reflect.apply(member, target, args) as unknown;
}

function reply(message: Pkcs11ChildProcessReply): void {
  process.send?.(message);
}

process.on('message', (request: Pkcs11ChildProcessRequest) => {
  const secrets: Secret[] = [];
  const { id } = request;
  const args = request.args.map((arg) => deserialiseSecrets(arg, secrets));
  const start = performance.now();
  try {
    const value = handleRequest({ ...request, args });
    reply({ id, ms: performance.now() - start, value });
  } catch (error) {
    reply({ id, ms: performance.now() - start, error: serialiseError(error) });
  } finally {
    for (const secret of secrets) secret.wipe();
  }
});
process.on('disconnect', () => {
  library?.close();
});
// Ctrl-C reaches the whole process group. The parent handles it and terminates this process.
process.on('SIGINT', () => undefined);
