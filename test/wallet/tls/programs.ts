import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, watch } from 'node:fs';
import { join } from 'node:path';
import { connect, createServer, type SecureContextOptions, type Server, type TLSSocket } from 'node:tls';
import { atEnd } from '../../support/at-end.ts';
import { buildGo } from '../../support/go.ts';
import { NODE_TLS_FILES } from '../../../src/wallet/tls/node-certificate.ts';

/** Programs of nodes that speak mutual TLS, each by another library. `folder` is what `quorate node tls --output` wrote. */
export interface Program {
  /** Connects as the node to a server on this port, which is to be `name`. @returns what it says; fails otherwise. */
  readonly ask: (port: number, name: string, folder: string) => Promise<string>;
  /** Answers whom its roots vouch for. @returns its port. */
  readonly serve: (folder: string) => Promise<number>;
}

const running: ChildProcess[] = [];
const open: { close(): unknown }[] = [];
atEnd(() => {
  for (const child of running.splice(0)) child.kill('SIGKILL');
  for (const one of open.splice(0)) one.close();
});

const at = (folder: string): readonly [string, string] => [
  join(folder, NODE_TLS_FILES.node),
  join(folder, NODE_TLS_FILES.peers),
];

/** As the manual shows it. */
function contextOf(folder: string): SecureContextOptions {
  const [node, peers] = at(folder).map((file) => readFileSync(file)) as [Buffer, Buffer];
  return { key: node, cert: node, ca: peers, minVersion: 'TLSv1.3' };
}

export function nodeClient(port: number, servername: string, folder: string): TLSSocket {
  return connect({ ...contextOf(folder), host: '127.0.0.1', port, servername });
}

export async function askOnce(socket: TLSSocket): Promise<string> {
  socket.write('hello\n');
  const [answer] = (await Promise.race([
    once(socket, 'data'),
    once(socket, 'close').then(() => Promise.reject(new Error('closed without an answer'))),
  ])) as [Buffer];
  return answer.toString().trim();
}

/** Answers whom its roots vouch for, on a free port. */
export async function nodeServer(context: SecureContextOptions): Promise<Server> {
  const server = createServer({ ...context, requestCert: true, rejectUnauthorized: true }, (socket) => {
    socket.on('error', () => undefined);
    socket.on('data', () => {
      socket.write(`hello ${socket.getPeerCertificate().subjectaltname?.replace(/^DNS:|,.*/g, '') ?? ''}\n`);
    });
  });
  open.push(server);
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  return server;
}

export const portOfServer = (server: Server): number => (server.address() as { port: number }).port;

export const node: Program = {
  async ask(port, name, folder) {
    const socket = nodeClient(port, name, folder);
    try {
      return await askOnce(socket);
    } finally {
      socket.destroy();
    }
  },
  async serve(folder) {
    const server = await nodeServer(contextOf(folder));
    // As the manual shows it: a renewed certificate is used from the next connection on.
    const watcher = watch(folder, () => {
      server.setSecureContext(contextOf(folder));
    });
    open.push(watcher);
    return portOfServer(server);
  },
};

export const openssl: Program = {
  async ask(port, name, folder) {
    const [own, peers] = at(folder);
    const names = ['-servername', name, '-verify_hostname', name, '-verify_return_error', '-tls1_3', '-quiet'];
    const files = ['-cert', own, '-key', own, '-CAfile', peers, '-no-CApath', '-no-CAstore'];
    const child = spawn('openssl', ['s_client', '-connect', `127.0.0.1:${port}`, ...names, ...files]);
    running.push(child);
    child.stdin.on('error', () => undefined);
    child.stdin.write('hello\n');
    const errors: Buffer[] = [];
    child.stderr.on('data', (chunk: Buffer) => errors.push(chunk));
    const [answer] = (await Promise.race([
      once(child.stdout, 'data'),
      once(child, 'close').then(() => Promise.reject(new Error(Buffer.concat(errors).toString()))),
    ])) as [Buffer];
    child.kill('SIGKILL');
    return answer.toString().trim();
  },
  serve(folder) {
    const [own, peers] = at(folder);
    const files = ['-cert', own, '-key', own, '-CAfile', peers, '-no-CApath', '-no-CAstore'];
    const strict = ['-Verify', '1', '-verify_return_error', '-tls1_3'];
    // It answers with the line backwards.
    const args = ['s_server', '-accept', '127.0.0.1:0', ...files, ...strict, '-rev'];
    return portOf(spawn('openssl', args), /ACCEPT .*:(\d+)/);
  },
};

/** Compiles it. */
export async function goProgram(folder: string): Promise<Program> {
  const program = await buildGo(join(import.meta.dirname, 'peer.go'), join(folder, 'go-peer'));
  return {
    ask: (port, name, identity) =>
      new Promise((resolve, reject) => {
        execFile(program, ['client', `127.0.0.1:${port}`, name, ...at(identity)], (error, stdout) => {
          if (error instanceof Error) reject(error);
          else resolve(stdout.trim());
        });
      }),
    serve: (identity) => portOf(spawn(program, ['server', ...at(identity)]), /^(\d+)\n/),
  };
}

async function portOf(child: ChildProcess, pattern: RegExp): Promise<number> {
  running.push(child);
  let text = '';
  child.stderr?.resume();
  for await (const chunk of child.stdout ?? []) {
    text += String(chunk);
    const found = pattern.exec(text)?.[1];
    if (found === undefined) continue;
    return Number(found);
  }
  throw new Error(`no port in ${text}`);
}
