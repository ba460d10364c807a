import {
  constants,
  createSecureServer,
  type Http2SecureServer,
  type Http2Session,
  type ServerHttp2Stream,
} from 'node:http2';
import { joined } from '../../core/bytes.ts';
import { isQuorateError } from '../../core/errors.ts';
import type { OwnCertificate } from './handshake.ts';
import {
  CONTENT_TYPE,
  framed,
  GrpcError,
  INVALID_ARGUMENT,
  MESSAGE_LIMIT,
  OK,
  PREFIX,
  RESOURCE_EXHAUSTED,
  trailersOf,
  unframed,
  UNIMPLEMENTED,
  UNKNOWN,
} from './grpc.ts';
import { MalformedMessage } from '../../core/protobuf.ts';

/** Answers one call: message in, message out. The request is wiped when this settles, the answer once it is sent. */
export type Unary = (request: Uint8Array) => Promise<Uint8Array>;

export interface Methods {
  /** By path, such as `/pb.Wrapper/Encrypt`. */
  readonly unary: Readonly<Record<string, Unary>>;
  /** Streams that stay open for as long as the connection, on which nothing is ever said. */
  readonly silent: ReadonlySet<string>;
}

const HEAD = { ':status': 200, 'content-type': CONTENT_TYPE };
const SUCCESS = trailersOf(OK);
/** MB that one connection may hold, before Node refuses calls: some large ones at once. */
const SESSION_MEMORY = 256;

/**
 * The plugin's end of the connection: gRPC over TLS, for one client that shows exactly `clientCertificate`. Not
 * listening yet. @param worked is called at each call.
 */
export function createServer(
  own: OwnCertificate,
  clientCertificate: string,
  methods: Methods,
  worked: () => void,
): Http2SecureServer {
  const unary = new Map(Object.entries(methods.unary));
  const sessions = new Set<Http2Session>();
  const server = createSecureServer({
    key: own.key,
    cert: own.certificate,
    ca: clientCertificate,
    requestCert: true,
    rejectUnauthorized: true,
    minVersion: 'TLSv1.2',
    maxSessionMemory: SESSION_MEMORY,
  });
  server.on('session', (session) => {
    sessions.add(session);
    session.on('close', () => sessions.delete(session));
    // The other end may have gone.
    session.on('error', () => undefined);
  });
  server.on('stream', (stream, headers) => {
    worked();
    // The client may have given the call up.
    stream.on('error', () => undefined);
    const path = headers[':path'] ?? '';
    if (!methods.silent.has(path)) {
      void answer(stream, unary.get(path));
      return;
    }
    stream.respond(HEAD);
    stream.resume();
  });
  const close = server.close.bind(server);
  server.close = (done) => {
    for (const session of sessions) session.destroy();
    return close(done);
  };
  return server;
}

async function answer(stream: ServerHttp2Stream, unary: Unary | undefined): Promise<void> {
  let body: Uint8Array | undefined;
  try {
    body = await bodyOf(stream);
    if (unary === undefined) throw new GrpcError(UNIMPLEMENTED, 'function not implemented');
    const message = await unary(unframed(body));
    const data = framed(message);
    message.fill(0);
    if (stream.destroyed) return;
    stream.respond(HEAD, { waitForTrailers: true });
    stream.on('wantTrailers', () => {
      stream.sendTrailers(SUCCESS);
    });
    stream.on('close', () => data.fill(0));
    stream.end(data);
  } catch (error) {
    refuse(stream, error);
  } finally {
    body?.fill(0);
  }
}

/** All that the client says in a call. @throws GrpcError when that is more than a message can be. */
async function bodyOf(stream: ServerHttp2Stream): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  let length = 0;
  try {
    for await (const chunk of stream.iterator({ destroyOnReturn: false }) as AsyncIterable<Uint8Array>) {
      chunks.push(chunk);
      length += chunk.length;
      if (length > MESSAGE_LIMIT + PREFIX) throw new GrpcError(RESOURCE_EXHAUSTED, 'the message is too large');
    }
    return joined(chunks);
  } finally {
    for (const chunk of chunks) chunk.fill(0);
  }
}

/** A call that failed has nothing but trailers, with what else would be the headers before them. */
function refuse(stream: ServerHttp2Stream, error: unknown): void {
  if (stream.destroyed || stream.headersSent) return;
  const { status, message } = asGrpc(error);
  stream.respond({ ...HEAD, ...trailersOf(status, message) }, { endStream: true });
  // The client may still be sending.
  if (!stream.readableEnded) stream.close(constants.NGHTTP2_NO_ERROR);
}

/** What the server is told. Only messages that this program made itself go out; a surprise is named, not quoted. */
function asGrpc(error: unknown): GrpcError {
  if (error instanceof GrpcError) return error;
  if (error instanceof MalformedMessage) return new GrpcError(INVALID_ARGUMENT, error.message);
  if (isQuorateError(error)) return new GrpcError(UNKNOWN, error.message);
  const kind = error instanceof Error ? error.name : typeof error;
  return new GrpcError(UNKNOWN, `unexpected error in quorate-kms (${kind}); this is a bug`);
}
