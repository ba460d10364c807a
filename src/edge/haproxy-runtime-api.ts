import { connect } from 'node:net';
import { QuorateError } from '../core/errors.ts';

/** The size of each chunk of a map. HAProxy reads a command into one buffer (`tune.bufsize`, 16 KiB). */
const MAX_MAP_CHUNK_CHARACTERS = 12_000;
const RUNTIME_API_TIMEOUT_MS = 30_000;

/**
 * Atomically replaces the contents of HAProxy's map `file` with `text`, without a reload (HAProxy 2.4 and later).
 * @param socket the path of the Runtime API socket.
 * @throws QuorateError `server-unreachable` if HAProxy does not respond, `server-error` if it rejects a command.
 */
export async function replaceHaproxyMap(socket: string, file: string, text: string): Promise<void> {
  const response = await sendRuntimeCommand(socket, `prepare map ${file}\n`);
  const version = /New version created: (\d+)/.exec(response)?.[1];
  if (version === undefined) {
    throw new QuorateError('server-error', `HAProxy has not loaded the map ${file}`, {
      hint: 'Restart HAProxy with the haproxy.cfg that quorate deploy haproxy generates.',
    });
  }
  for (let offset = 0; offset < text.length;) {
    const end =
      text.length - offset <= MAX_MAP_CHUNK_CHARACTERS
        ? text.length
        : text.lastIndexOf('\n', offset + MAX_MAP_CHUNK_CHARACTERS) + 1;
    await runCommandOrThrow(socket, `add map @${version} ${file} <<\n${text.slice(offset, end)}\n`);
    offset = end;
  }
  await runCommandOrThrow(socket, `commit map @${version} ${file}\n`);
}

async function runCommandOrThrow(socket: string, command: string): Promise<void> {
  const response = (await sendRuntimeCommand(socket, command)).trim();
  if (response !== '')
    throw new QuorateError('server-error', `HAProxy rejected the blocklist: ${response.slice(0, 200)}`);
}

function sendRuntimeCommand(path: string, command: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = connect({ path });
    let response = '';
    const fail = (): void => {
      socket.destroy();
      reject(
        new QuorateError('server-unreachable', `HAProxy is not responding at ${path}`, {
          hint: 'Check that HAProxy is running, and that this user can write to the socket.',
        }),
      );
    };
    socket.setTimeout(RUNTIME_API_TIMEOUT_MS, fail);
    socket.on('error', fail);
    socket.on('data', (chunk) => {
      response += chunk.toString();
    });
    socket.on('end', () => {
      resolve(response);
    });
    // HAProxy responds to one command, and then closes the connection.
    socket.write(command);
  });
}
