import {
  constants,
  createSecureServer,
  type Http2SecureServer,
  type Http2Session,
  type ServerHttp2Stream,
} from 'node:http2';
import { concatBytes } from '../../core/bytes.ts';
import { isQuorateError } from '../../core/errors.ts';
import type { PluginTlsCertificate } from './handshake.ts';
import {
  GRPC_CONTENT_TYPE,
  encodeGrpcFrame,
  GrpcError,
  GRPC_INVALID_ARGUMENT,
  MAX_GRPC_MESSAGE_BYTES,
  GRPC_OK,
  GRPC_PREFIX_BYTES,
  GRPC_RESOURCE_EXHAUSTED,
  buildGrpcTrailers,
  decodeGrpcFrame,
  GRPC_UNIMPLEMENTED,
  GRPC_UNKNOWN,
} from './grpc.ts';
import { MalformedProtobufError } from '../../core/protobuf.ts';

/** Answers one call: message in, message out. The request is wiped when this settles, the answer once it is sent. */
export type GrpcUnaryHandler = (request: Uint8Array) => Promise<Uint8Array>;

export interface GrpcMethods {
  /** By path, such as `/pb.Wrapper/Encrypt`. */
  readonly unary: Readonly<Record<string, GrpcUnaryHandler>>;
  /** Streams that stay open for as long as the connection, on which nothing is ever said. */
  readonly silent: ReadonlySet<string>;
}

const HEAD = { ':status': 200, 'content-type': GRPC_CONTENT_TYPE };
const SUCCESS = buildGrpcTrailers(GRPC_OK);
/** MB that one connection may hold, before Node refuses calls: some large ones at once. */
const MAX_SESSION_MEMORY_MB = 256;

/**
 * The plugin's end of the connection: gRPC over TLS, for one client that shows exactly `clientCertificate`. Not
 * listening yet. @param worked is called at each call.
 */
export function createGrpcServer(
  own: PluginTlsCertificate,
  clientCertificate: string,
  methods: GrpcMethods,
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
    maxSessionMemory: MAX_SESSION_MEMORY_MB,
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

async function answer(stream: ServerHttp2Stream, unary: GrpcUnaryHandler | undefined): Promise<void> {
  let body: Uint8Array | undefined;
  try {
    body = await readRequestBody(stream);
    if (unary === undefined) throw new GrpcError(GRPC_UNIMPLEMENTED, 'function not implemented');
    const message = await unary(decodeGrpcFrame(body));
    const data = encodeGrpcFrame(message);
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
async function readRequestBody(stream: ServerHttp2Stream): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  let length = 0;
  try {
    for await (const chunk of stream.iterator({ destroyOnReturn: false }) as AsyncIterable<Uint8Array>) {
      chunks.push(chunk);
      length += chunk.length;
      if (length > MAX_GRPC_MESSAGE_BYTES + GRPC_PREFIX_BYTES)
        throw new GrpcError(GRPC_RESOURCE_EXHAUSTED, 'the message is too large');
    }
    return concatBytes(chunks);
  } finally {
    for (const chunk of chunks) chunk.fill(0);
  }
}

/** A call that failed has nothing but trailers, with what else would be the headers before them. */
function refuse(stream: ServerHttp2Stream, error: unknown): void {
  if (stream.destroyed || stream.headersSent) return;
  const { status, message } = asGrpc(error);
  stream.respond({ ...HEAD, ...buildGrpcTrailers(status, message) }, { endStream: true });
  // The client may still be sending.
  if (!stream.readableEnded) stream.close(constants.NGHTTP2_NO_ERROR);
}

/** What the server is told. Only messages that this program made itself go out; a surprise is named, not quoted. */
function asGrpc(error: unknown): GrpcError {
  if (error instanceof GrpcError) return error;
  if (error instanceof MalformedProtobufError) return new GrpcError(GRPC_INVALID_ARGUMENT, error.message);
  if (isQuorateError(error)) return new GrpcError(GRPC_UNKNOWN, error.message);
  const kind = error instanceof Error ? error.name : typeof error;
  return new GrpcError(GRPC_UNKNOWN, `unexpected error in quorate-kms (${kind}); this is a bug`);
}
