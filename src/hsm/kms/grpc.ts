import type { IncomingHttpHeaders } from 'node:http2';

/*
 * The subset of gRPC over HTTP/2 that the plugin and its client need: one uncompressed message each way after a
 * five-byte prefix, and a status in the trailers. See https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md.
 */

export const GRPC_OK = 0;
export const GRPC_UNKNOWN = 2;
export const GRPC_INVALID_ARGUMENT = 3;
export const GRPC_NOT_FOUND = 5;
export const GRPC_RESOURCE_EXHAUSTED = 8;
export const GRPC_UNIMPLEMENTED = 12;

/** gRPC's default message size limit. */
export const MAX_GRPC_MESSAGE_BYTES = 4 << 20;
export const GRPC_CONTENT_TYPE = 'application/grpc';
/** The length of a message's prefix. */
export const GRPC_PREFIX_BYTES = 5;
/** The length limit of an error message. Both sides limit header sizes, and the message ends up in a log line. */
const MAX_ERROR_CHARACTERS = 4_000;

/** A failed call. OpenBao shows only the message for status UNKNOWN, and otherwise prefixes it with the status. */
export class GrpcError extends Error {
  readonly status: number;

  constructor(status: number, text: string) {
    super(text);
    this.name = 'GrpcError';
    this.status = status;
  }
}

/** Prefixes a message with the "uncompressed" flag and its length. */
export function encodeGrpcFrame(message: Uint8Array): Uint8Array {
  const frame = new Uint8Array(GRPC_PREFIX_BYTES + message.length);
  new DataView(frame.buffer).setUint32(1, message.length);
  frame.set(message, GRPC_PREFIX_BYTES);
  return frame;
}

/**
 * Returns a view of the only message in a body.
 * @throws GrpcError for any other body.
 */
export function decodeGrpcFrame(body: Uint8Array): Uint8Array {
  if (body.length < GRPC_PREFIX_BYTES) throw new GrpcError(GRPC_INVALID_ARGUMENT, 'a message was expected');
  if (body[0] !== 0) throw new GrpcError(GRPC_UNIMPLEMENTED, 'compressed messages are not read here');
  const length = new DataView(body.buffer, body.byteOffset).getUint32(1);
  if (length !== body.length - GRPC_PREFIX_BYTES)
    throw new GrpcError(GRPC_INVALID_ARGUMENT, 'exactly one whole message was expected');
  return body.subarray(GRPC_PREFIX_BYTES);
}

/** Builds the trailers that carry a call's status. */
export function buildGrpcTrailers(status: number, text = ''): Readonly<Record<string, string>> {
  return {
    'grpc-status': status.toString(),
    ...(text === '' ? {} : { 'grpc-message': percentEncode(text.slice(0, MAX_ERROR_CHARACTERS)) }),
  };
}

/** Returns the error in a call's trailers, or undefined on success. */
export function readGrpcError(trailers: IncomingHttpHeaders): GrpcError | undefined {
  const status = Number(trailers['grpc-status'] ?? GRPC_UNKNOWN);
  if (status === GRPC_OK) return undefined;
  const text = trailers['grpc-message'];
  return new GrpcError(status, typeof text === 'string' ? decodeURIComponent(text) : '');
}

/** Percent-encodes `%` and every byte that is not printable ASCII. */
function percentEncode(text: string): string {
  return Array.from(new TextEncoder().encode(text), (byte) =>
    byte >= 0x20 && byte <= 0x7e && byte !== 0x25
      ? String.fromCharCode(byte)
      : `%${byte.toString(16).toUpperCase().padStart(2, '0')}`,
  ).join('');
}
