import { connect, createServer, type Socket } from 'node:net';
import { createInterface } from 'node:readline';
import type { Duplex } from 'node:stream';
import { log } from './github.ts';

/*
 * The connection between a step and the process that owns a running quorate: one JSON value a line. A socket and not a
 * process id, because an id may belong to another process by the end of the job; and not a file, because of secrets.
 */

export type Variables = Readonly<Record<string, string>>;

export interface Exited {
  readonly type: 'exited';
  readonly status: number;
  /** When quorate exited (RFC 3339), if that was before a step asked for it. */
  readonly early?: string;
}

export type Report =
  | { readonly type: 'line'; readonly line: string }
  | { readonly type: 'started'; readonly variables: Variables }
  | Exited;

const SOCKET_NAME = 'quorate-control.sock';

export function sendReport(connection: Duplex, report: Report): void {
  connection.write(`${JSON.stringify(report)}\n`);
}

/** Prints quorate's lines, masks included, until the connection closes. Resolves to the exit report, if one came. */
export function relayReports(
  connection: Duplex,
  onStarted: (variables: Variables) => void = () => undefined,
): Promise<Exited | undefined> {
  let exited: Exited | undefined;
  connection.on('error', () => undefined);
  createInterface({ input: connection })
    .on('error', () => undefined)
    .on('line', (line) => {
      const report = parseReport(line);
      if (report?.type === 'line') log(report.line);
      else if (report?.type === 'started') onStarted(report.variables);
      else exited ??= report;
    });
  return new Promise((resolve) => {
    connection.once('close', () => {
      resolve(exited);
    });
  });
}

/** A killed sender leaves half a line, which the parser's error would quote. */
function parseReport(line: string): Report | undefined {
  try {
    return JSON.parse(line) as Report;
  } catch {
    return undefined;
  }
}

/** Connecting is the request to stop quorate. The socket does not keep this process alive. */
export function listenForStop(folder: string, onStop: (connection: Socket) => void): void {
  const server = createServer((connection) => {
    connection.on('error', () => undefined);
    onStop(connection);
  });
  inFolder(folder, () => server.listen(SOCKET_NAME).unref());
}

/** Stops quorate and waits for its exit. Resolves to undefined if the process that owned it is gone. */
export async function requestStop(folder: string): Promise<Exited | undefined> {
  let connection: Socket;
  try {
    connection = inFolder(folder, () => connect(SOCKET_NAME));
  } catch {
    // A step has deleted the folder.
    return undefined;
  }
  return relayReports(connection);
}

/** A socket's path is limited to about 100 bytes, which RUNNER_TEMP alone can exceed on a self-hosted runner. */
function inFolder<T>(folder: string, open: () => T): T {
  const previous = process.cwd();
  process.chdir(folder);
  try {
    return open();
  } finally {
    process.chdir(previous);
  }
}
