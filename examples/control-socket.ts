import { once } from 'node:events';
import { lstatSync, rmSync } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';
import { describeError } from './command-line.ts';

/*
 * The API of the platform example: a command line goes to the running node through a Unix socket, which only the node's
 * user can open. A real node authenticates each request, and checks it against the customer's signing policy.
 */

type Reply = { readonly output: string } | { readonly error: string };

/** Answers requests until `stop` is aborted and the requests in progress are complete. */
export async function serveRequests(
  path: string,
  stop: AbortSignal,
  handle: (args: string[]) => Promise<string>,
): Promise<void> {
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    socket.on('error', () => undefined);
    void readAll(socket)
      .then((request) => handle(JSON.parse(request) as string[]))
      .then(
        (output): Reply => ({ output }),
        (error: unknown): Reply => ({ error: describeError(error) }),
      )
      .then((reply) => socket.end(JSON.stringify(reply)));
  });
  await removeStaleSocket(path);
  process.umask(0o077);
  await once(server.listen({ path, signal: stop }), 'close');
}

export async function sendRequest(path: string, args: readonly string[]): Promise<string> {
  const text = await readAll(connect(path).end(JSON.stringify(args)));
  if (text === '') throw new Error('the node stopped before it replied');
  const reply = JSON.parse(text) as Reply;
  if ('error' in reply) throw new Error(reply.error);
  return reply.output;
}

/** A node that crashed leaves its socket behind, which would prevent a restart. */
async function removeStaleSocket(path: string): Promise<void> {
  if (lstatSync(path, { throwIfNoEntry: false })?.isSocket() !== true) return;
  await sendRequest(path, []).catch((error: unknown) => {
    if ((error as NodeJS.ErrnoException).code === 'ECONNREFUSED') rmSync(path);
  });
}

/** Reads until the peer has finished writing, and leaves the socket open for a reply. */
async function readAll(socket: Socket): Promise<string> {
  let text = '';
  socket.setEncoding('utf8').on('data', (chunk: string) => (text += chunk));
  await once(socket, 'end');
  return text;
}
