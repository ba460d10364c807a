import { once } from 'node:events';
import { type ClientHttp2Session, connect, type IncomingHttpHeaders } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { afterEach, describe, expect, it } from 'vitest';
import { QuorateError } from '../../../src/core/errors.ts';
import { generatePluginCertificate, type PluginTlsCertificate } from '../../../src/hsm/kms/handshake.ts';
import {
  readGrpcError,
  encodeGrpcFrame,
  GrpcError,
  GRPC_INVALID_ARGUMENT,
  MAX_GRPC_MESSAGE_BYTES,
  GRPC_NOT_FOUND,
  GRPC_RESOURCE_EXHAUSTED,
  decodeGrpcFrame,
  GRPC_UNIMPLEMENTED,
  GRPC_UNKNOWN,
} from '../../../src/hsm/kms/grpc.ts';
import { MalformedProtobufError } from '../../../src/core/protobuf.ts';
import { createGrpcServer } from '../../../src/hsm/kms/grpc-server.ts';

const ends: (() => void)[] = [];
afterEach(() => {
  for (const end of ends.splice(0)) end();
});

const failing = (error: Error) => (): Promise<Uint8Array> => Promise.reject(error);

interface Served {
  readonly session: ClientHttp2Session;
  /** The requests, as they were when their calls had ended. */
  readonly requests: Uint8Array[];
}

async function served(shows?: PluginTlsCertificate): Promise<Served> {
  const client = generatePluginCertificate({ client: true });
  const own = generatePluginCertificate();
  const requests: Uint8Array[] = [];
  const methods = {
    unary: {
      '/echo': (request: Uint8Array) => {
        requests.push(request);
        return Promise.resolve(Uint8Array.from(request));
      },
      '/none': failing(new GrpcError(GRPC_NOT_FOUND, 'instance not found')),
      '/quorate': failing(new QuorateError('not-ready', 'décryption needs 2 of 3')),
      '/malformed': failing(new MalformedProtobufError()),
      '/surprise': failing(new TypeError('a secret')),
    },
    silent: new Set(['/silent']),
  };
  const server = createGrpcServer(own, client.certificate, methods, () => undefined);
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const session = sessionWith(own, shows ?? client, (server.address() as AddressInfo).port);
  ends.push(() => {
    session.destroy();
    server.close();
  });
  return { session, requests };
}

function sessionWith(
  server: PluginTlsCertificate,
  { certificate, key }: PluginTlsCertificate,
  port: number,
): ClientHttp2Session {
  const session = connect('https://localhost', {
    createConnection: () =>
      connectTls({
        ...{ host: '127.0.0.1', port, servername: 'localhost', ALPNProtocols: ['h2'] },
        ...{ ca: server.certificate, cert: certificate, key },
      }),
  });
  session.on('error', () => undefined);
  return session;
}

/** The message of the answer, or the failure. */
async function call({ session }: Served, path: string, body: Uint8Array): Promise<Uint8Array | GrpcError | undefined> {
  const stream = session.request({ ':method': 'POST', ':path': path, 'content-type': 'application/grpc' });
  const chunks: Buffer[] = [];
  const status = new Promise<GrpcError | undefined>((resolve) => {
    const take = (headers: IncomingHttpHeaders): void => {
      if (headers['grpc-status'] !== undefined) resolve(readGrpcError(headers));
    };
    stream.on('response', take).on('trailers', take);
    stream.on('close', () => {
      resolve(undefined);
    });
  });
  stream.on('data', (chunk: Buffer) => chunks.push(chunk));
  stream.on('error', () => undefined);
  stream.end(body);
  const [failure] = await Promise.all([status, Promise.race([once(stream, 'end'), once(stream, 'close')])]);
  stream.destroy();
  return failure ?? (chunks.length === 0 ? undefined : Uint8Array.from(decodeGrpcFrame(Buffer.concat(chunks))));
}

const HELLO = Uint8Array.of(1, 2, 3);

describe("the plugin's end of gRPC", () => {
  it('answers, and leaves nothing of a request behind', async () => {
    const plugin = await served();
    expect(await call(plugin, '/echo', encodeGrpcFrame(HELLO))).toEqual(HELLO);
    expect(await call(plugin, '/echo', encodeGrpcFrame(new Uint8Array(MAX_GRPC_MESSAGE_BYTES)))).toHaveLength(
      MAX_GRPC_MESSAGE_BYTES,
    );
    expect(plugin.requests.every((request) => request.every((byte) => byte === 0))).toBe(true);
  });

  it('refuses what is compressed, too large, cut off, or more than one message', async () => {
    const plugin = await served();
    const refused = async (body: Uint8Array): Promise<unknown[]> => {
      const failure = await call(plugin, '/echo', body);
      return failure instanceof GrpcError ? [failure.status, failure.message] : ['no failure'];
    };
    const compressed = encodeGrpcFrame(HELLO);
    compressed[0] = 1;
    expect(await refused(compressed)).toEqual([GRPC_UNIMPLEMENTED, 'compressed messages are not read here']);
    const large = encodeGrpcFrame(new Uint8Array(MAX_GRPC_MESSAGE_BYTES + 1));
    expect(await refused(large)).toEqual([GRPC_RESOURCE_EXHAUSTED, 'the message is too large']);
    expect(await refused(HELLO)).toEqual([GRPC_INVALID_ARGUMENT, 'a message was expected']);
    const whole = [GRPC_INVALID_ARGUMENT, 'exactly one whole message was expected'];
    expect(await refused(encodeGrpcFrame(HELLO).subarray(0, -1))).toEqual(whole);
    expect(await refused(Buffer.concat([encodeGrpcFrame(HELLO), encodeGrpcFrame(HELLO)]))).toEqual(whole);
    // And goes on.
    expect(await call(plugin, '/echo', encodeGrpcFrame(HELLO))).toEqual(HELLO);
  });

  it('tells of a failure what is its own, and nothing of a surprise', async () => {
    const plugin = await served();
    const failures: readonly (readonly [path: string, status: number, message: string])[] = [
      ['/none', GRPC_NOT_FOUND, 'instance not found'],
      ['/quorate', GRPC_UNKNOWN, 'décryption needs 2 of 3'],
      ['/malformed', GRPC_INVALID_ARGUMENT, 'the message is not a protobuf message'],
      ['/surprise', GRPC_UNKNOWN, 'unexpected error in quorate-kms (TypeError); this is a bug'],
      ['/other', GRPC_UNIMPLEMENTED, 'function not implemented'],
      ['/constructor', GRPC_UNIMPLEMENTED, 'function not implemented'],
    ];
    for (const [path, status, message] of failures) {
      expect(await call(plugin, path, encodeGrpcFrame(HELLO))).toMatchObject({ status, message });
    }
  });

  it('listens to the one client whose certificate it was given', async () => {
    const { session } = await served(generatePluginCertificate({ client: true }));
    await once(session, 'close');
    expect(session.destroyed).toBe(true);
  });
});
