import { connect } from 'node:net';
import { QuorateError } from '../core/errors.ts';

/** HAProxy reads a command into one buffer (`tune.bufsize`, 16 KiB): so many characters of a map go at once. */
const PIECE = 12_000;
const PATIENCE = 30_000;

/**
 * Puts `text` in the place of all that HAProxy has in the map `file`, in one step, without a reload (HAProxy 2.4 and later).
 * @param socket of its runtime API.
 * @throws QuorateError `server-unreachable` where nobody answers there, `server-error` for what it refuses.
 */
export async function replaceMap(socket: string, file: string, text: string): Promise<void> {
  const said = await ask(socket, `prepare map ${file}\n`);
  const version = /New version created: (\d+)/.exec(said)?.[1];
  if (version === undefined) {
    throw new QuorateError('server-error', `HAProxy has not loaded the map ${file}`, {
      hint: 'Restart HAProxy with the haproxy.cfg that quorate deploy haproxy generates.',
    });
  }
  for (let at = 0; at < text.length;) {
    const end = text.length - at <= PIECE ? text.length : text.lastIndexOf('\n', at + PIECE) + 1;
    await must(socket, `add map @${version} ${file} <<\n${text.slice(at, end)}\n`);
    at = end;
  }
  await must(socket, `commit map @${version} ${file}\n`);
}

async function must(socket: string, command: string): Promise<void> {
  const said = (await ask(socket, command)).trim();
  if (said !== '') throw new QuorateError('server-error', `HAProxy rejected the blocklist: ${said.slice(0, 200)}`);
}

function ask(path: string, command: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = connect({ path });
    let said = '';
    const fail = (): void => {
      socket.destroy();
      reject(
        new QuorateError('server-unreachable', `HAProxy is not responding at ${path}`, {
          hint: 'Check that HAProxy is running, and that this user can write to the socket.',
        }),
      );
    };
    socket.setTimeout(PATIENCE, fail);
    socket.on('error', fail);
    socket.on('data', (chunk) => {
      said += chunk.toString();
    });
    socket.on('end', () => {
      resolve(said);
    });
    // It answers one command, and ends the connection.
    socket.write(command);
  });
}
