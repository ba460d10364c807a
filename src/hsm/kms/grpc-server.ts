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

/** Handles one unary call. The request is wiped when the promise settles, and the response once it is sent. */
export type GrpcUnaryHandler = (request: Uint8Array) => Promise<Uint8Array>;

export interface GrpcMethods {
  /** By path, such as `/pb.Wrapper/Encrypt`. */
  readonly unary: Readonly<Record<string, GrpcUnaryHandler>>;
  /** The paths of streams that stay open for the whole connection and never carry a message. */
  readonly silent: ReadonlySet<string>;
}

const RESPONSE_HEADERS = { ':status': 200, 'content-type': GRPC_CONTENT_TYPE };
const SUCCESS_TRAILERS = buildGrpcTrailers(GRPC_OK);
/** The memory limit per connection, above which Node refuses calls. Allows several large calls at once. */
const MAX_SESSION_MEMORY_MB = 256;

/**
 * Creates the plugin's gRPC over TLS server, which accepts only the client with `clientCertificate`. Does not start
 * listening.
 * @param onRequest called on each request.
 */
export function createGrpcServer(
  serverCertificate: PluginTlsCertificate,
  clientCertificate: string,
  methods: GrpcMethods,
  onRequest: () => void,
): Http2SecureServer {
  const unary = new Map(Object.entries(methods.unary));
  const sessions = new Set<Http2Session>();
  const server = createSecureServer({
    key: serverCertificate.key,
    cert: serverCertificate.certificate,
    ca: clientCertificate,
    requestCert: true,
    rejectUnauthorized: true,
    minVersion: 'TLSv1.2',
    maxSessionMemory: MAX_SESSION_MEMORY_MB,
  });
  server.on('session', (session) => {
    sessions.add(session);
    session.on('close', () => sessions.delete(session));
    // The client may have disconnected.
    session.on('error', () => undefined);
  });
  server.on('stream', (stream, headers) => {
    onRequest();
    // The client may have cancelled the call.
    stream.on('error', () => undefined);
    const path = headers[':path'] ?? '';
    if (!methods.silent.has(path)) {
      void handleUnaryCall(stream, unary.get(path));
      return;
    }
    stream.respond(RESPONSE_HEADERS);
    stream.resume();
  });
  const close = server.close.bind(server);
  server.close = (done) => {
    for (const session of sessions) session.destroy();
    return close(done);
  };
  return server;
}

async function handleUnaryCall(stream: ServerHttp2Stream, unary: GrpcUnaryHandler | undefined): Promise<void> {
  let body: Uint8Array | undefined;
  try {
    body = await readRequestBody(stream);
    if (unary === undefined) throw new GrpcError(GRPC_UNIMPLEMENTED, 'function not implemented');
    const message = await unary(decodeGrpcFrame(body));
    const data = encodeGrpcFrame(message);
    message.fill(0);
    if (stream.destroyed) return;
    stream.respond(RESPONSE_HEADERS, { waitForTrailers: true });
    stream.on('wantTrailers', () => {
      stream.sendTrailers(SUCCESS_TRAILERS);
    });
    stream.on('close', () => data.fill(0));
    stream.end(data);
  } catch (error) {
    sendError(stream, error);
  } finally {
    body?.fill(0);
  }
}

/**
 * Reads a call's whole request body.
 * @throws GrpcError if it exceeds the message size limit.
 */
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

/** Sends an error as a trailers-only response, which combines headers and trailers. */
function sendError(stream: ServerHttp2Stream, error: unknown): void {
  if (stream.destroyed || stream.headersSent) return;
  const { status, message } = toGrpcError(error);
  stream.respond({ ...RESPONSE_HEADERS, ...buildGrpcTrailers(status, message) }, { endStream: true });
  // The client may still be sending.
  if (!stream.readableEnded) stream.close(constants.NGHTTP2_NO_ERROR);
}

/** Converts an error for the server. Only quorate's own messages are sent; an unexpected error is named, not quoted. */
function toGrpcError(error: unknown): GrpcError {
  if (error instanceof GrpcError) return error;
  if (error instanceof MalformedProtobufError) return new GrpcError(GRPC_INVALID_ARGUMENT, error.message);
  if (isQuorateError(error)) return new GrpcError(GRPC_UNKNOWN, error.message);
  const kind = error instanceof Error ? error.name : typeof error;
  return new GrpcError(GRPC_UNKNOWN, `unexpected error in quorate-kms (${kind}); this is a bug`);
}
