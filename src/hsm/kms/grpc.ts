import type { IncomingHttpHeaders } from 'node:http2';

/*
 * gRPC over HTTP/2, as far as both ends here need it (https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md):
 * one uncompressed message each way, behind a prefix of five bytes, and a status in the trailers.
 */

export const GRPC_OK = 0;
export const GRPC_UNKNOWN = 2;
export const GRPC_INVALID_ARGUMENT = 3;
export const GRPC_NOT_FOUND = 5;
export const GRPC_RESOURCE_EXHAUSTED = 8;
export const GRPC_UNIMPLEMENTED = 12;

/** gRPC's usual limit of a message. */
export const MAX_GRPC_MESSAGE_BYTES = 4 << 20;
export const GRPC_CONTENT_TYPE = 'application/grpc';
/** Bytes before a message. */
export const GRPC_PREFIX_BYTES = 5;
/** Header lists are small on both sides, and a log line should be. */
const MESSAGE_CHARACTERS = 4_000;

/** A call that failed. OpenBao shows the bare message when the status is UNKNOWN, else with the status before it. */
export class GrpcError extends Error {
  readonly status: number;

  constructor(status: number, text: string) {
    super(text);
    this.name = 'GrpcError';
    this.status = status;
  }
}

/** Puts the prefix before a message: not compressed, so many bytes. */
export function encodeGrpcFrame(message: Uint8Array): Uint8Array {
  const frame = new Uint8Array(GRPC_PREFIX_BYTES + message.length);
  new DataView(frame.buffer).setUint32(1, message.length);
  frame.set(message, GRPC_PREFIX_BYTES);
  return frame;
}

/** The one message in a body, as a view. @throws GrpcError when the body is anything else. */
export function decodeGrpcFrame(body: Uint8Array): Uint8Array {
  if (body.length < GRPC_PREFIX_BYTES) throw new GrpcError(GRPC_INVALID_ARGUMENT, 'a message was expected');
  if (body[0] !== 0) throw new GrpcError(GRPC_UNIMPLEMENTED, 'compressed messages are not read here');
  const length = new DataView(body.buffer, body.byteOffset).getUint32(1);
  if (length !== body.length - GRPC_PREFIX_BYTES)
    throw new GrpcError(GRPC_INVALID_ARGUMENT, 'exactly one whole message was expected');
  return body.subarray(GRPC_PREFIX_BYTES);
}

/** How a call ended, as trailers. */
export function buildGrpcTrailers(status: number, text = ''): Readonly<Record<string, string>> {
  return {
    'grpc-status': status.toString(),
    ...(text === '' ? {} : { 'grpc-message': percentEncoded(text.slice(0, MESSAGE_CHARACTERS)) }),
  };
}

/** The failure that trailers tell of; undefined when the call succeeded. */
export function readGrpcError(trailers: IncomingHttpHeaders): GrpcError | undefined {
  const status = Number(trailers['grpc-status'] ?? GRPC_UNKNOWN);
  if (status === GRPC_OK) return undefined;
  const text = trailers['grpc-message'];
  return new GrpcError(status, typeof text === 'string' ? decodeURIComponent(text) : '');
}

/** Printable ASCII stays, but for `%`. */
function percentEncoded(text: string): string {
  return Array.from(new TextEncoder().encode(text), (byte) =>
    byte >= 0x20 && byte <= 0x7e && byte !== 0x25
      ? String.fromCharCode(byte)
      : `%${byte.toString(16).toUpperCase().padStart(2, '0')}`,
  ).join('');
}
