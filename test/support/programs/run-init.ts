import type { Peer, PeerSession } from '../../../src/vault/cluster/peer.ts';
import { connectPeer } from '../../../src/vault/cluster/connect-peer.ts';
import { type Crew, prepareCeremony } from '../ceremony.ts';

/** What the program is told, as JSON in its one argument. */
export interface InitOrder {
  readonly folder: string;
  readonly script: string;
  readonly crew: Crew;
  readonly peers: readonly { readonly name: string; readonly address: string; readonly ca: string }[];
  /** Ends this process by SIGKILL when the reply to this request of a session is there, and nothing was done with it yet. */
  readonly killAfterReply: string;
}

/** Runs an init with made-up people in a process that can be killed. */
async function main(order: InitOrder): Promise<void> {
  const ceremony = await prepareCeremony({
    folder: order.folder,
    script: order.script,
    crew: order.crew,
    peers: order.peers.map((settings) => deadly(connectPeer(settings), order.killAfterReply)),
  });
  await ceremony.start();
}

function deadly(peer: Peer, request: string): Peer {
  const strike = (text: string): void => {
    if (text === request) die();
  };
  return {
    ...peer,
    session: (token) => {
      const session = peer.session(token);
      const request: PeerSession['request'] = async (method, path, ...rest) => {
        const reply = await session.request(method, path, ...rest);
        strike(`${method} ${path}`);
        return reply;
      };
      const write: PeerSession['write'] = async (path, ...rest) => {
        const reply = await session.write(path, ...rest);
        strike(`POST ${path}`);
        return reply;
      };
      const deadlyOnes = { request, write };
      return new Proxy(session, {
        get: (target, name) => {
          if (Object.hasOwn(deadlyOnes, name)) return Reflect.get(deadlyOnes, name) as unknown;
          const member = Reflect.get(target, name) as unknown;
          return typeof member === 'function' ? (member.bind(target) as unknown) : member;
        },
      });
    },
  };
}

function die(): never {
  process.kill(process.pid, 'SIGKILL');
  // The signal is on its way: nothing more may happen here.
  for (;;) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1000);
}

void main(JSON.parse(process.argv[2] ?? '{}') as InitOrder).then(
  () => process.exit(0),
  (error: unknown) => {
    process.stderr.write(`${String(error)}\n`);
    process.exit(1);
  },
);
