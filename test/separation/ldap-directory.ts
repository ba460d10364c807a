import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';

const BIND_REQUEST = 0x60;
const SEARCH_REQUEST = 0x63;
const SUCCESS = [7, 0x0a, 1, 0, 4, 0, 4, 0];
const BIND_RESPONSE = [0x61, ...SUCCESS];
/** An entry with the DN `c=x` and no attributes. */
const SEARCH_ENTRY = [0x64, 7, 4, 3, ...Buffer.from('c=x'), 0x30, 0];
const SEARCH_DONE = [0x65, ...SUCCESS];

/** Starts an LDAP server that accepts every bind and finds one entry, which is enough for a login without groups. */
export async function startLdapDirectory(): Promise<{ readonly url: string; readonly close: () => void }> {
  const server = createServer((socket) => {
    socket.on('error', () => socket.destroy());
    socket.on('data', (message: Buffer) => {
      // These messages are shorter than 128 bytes, so the message ID and the operation have fixed offsets.
      const send = (operation: readonly number[]): void => {
        socket.write(Buffer.from([0x30, 3 + operation.length, ...message.subarray(2, 5), ...operation]));
      };
      if (message[5] === BIND_REQUEST) send(BIND_RESPONSE);
      else if (message[5] === SEARCH_REQUEST) for (const operation of [SEARCH_ENTRY, SEARCH_DONE]) send(operation);
      else socket.end();
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return { url: `ldap://127.0.0.1:${(server.address() as AddressInfo).port}`, close: () => void server.close() };
}
