import { concatBytes } from './bytes.ts';

/*
 * The subset of Protocol Buffers (proto3 wire format) that KMS plugins and Raft snapshots use: varints and
 * length-delimited fields. The messages have few fields, and a .proto compiler with its runtime would be larger than
 * the program.
 */

const VARINT = 0;
const FIXED64 = 1;
const LENGTH = 2;
const FIXED32 = 5;
const MAX_VARINT_BYTES = 10;
const UTF8 = new TextDecoder('utf-8', { fatal: true });

interface Field {
  readonly number: number;
  /** A varint (exact up to 2^53), or the bytes of a length-delimited field: a view, not a copy. */
  readonly value: number | Uint8Array;
}

/** A violation of the wire format. The error contains no part of the message. */
export class MalformedProtobufError extends Error {
  constructor() {
    super('the message is not a protobuf message');
    this.name = 'MalformedProtobufError';
  }
}

/**
 * Decodes a message's fields in order, skipping fixed-size fields.
 * @throws MalformedProtobufError
 */
export function decodeProtobuf(bytes: Uint8Array): Field[] {
  const fields: Field[] = [];
  let offset = 0;
  const varint = (): number => {
    let value = 0;
    let factor = 1;
    for (let index = 0; index < MAX_VARINT_BYTES; index += 1) {
      const byte = bytes[offset];
      if (byte === undefined) throw new MalformedProtobufError();
      offset += 1;
      value += (byte & 0x7f) * factor;
      if (byte < 0x80) return value;
      factor *= 0x80;
    }
    throw new MalformedProtobufError();
  };
  const take = (length: number): Uint8Array => {
    if (length > bytes.length - offset) throw new MalformedProtobufError();
    offset += length;
    return bytes.subarray(offset - length, offset);
  };
  while (offset < bytes.length) {
    const tag = varint();
    const number = Math.floor(tag / 8);
    if (number === 0) throw new MalformedProtobufError();
    const type = tag % 8;
    if (type === VARINT) fields.push({ number, value: varint() });
    else if (type === LENGTH) fields.push({ number, value: take(varint()) });
    else if (type === FIXED64) take(8);
    else if (type === FIXED32) take(4);
    else throw new MalformedProtobufError();
  }
  return fields;
}

/** Returns the bytes of field `number`, or an empty array. In proto3, the last occurrence wins. */
export function readBytesField(fields: readonly Field[], number: number): Uint8Array {
  const value = fields.findLast((field) => field.number === number)?.value;
  return value instanceof Uint8Array ? value : new Uint8Array();
}

/**
 * Like `readBytesField`, but returns text.
 * @throws MalformedProtobufError if the field is not UTF-8.
 */
export function readStringField(fields: readonly Field[], number: number): string {
  try {
    return UTF8.decode(readBytesField(fields, number));
  } catch {
    throw new MalformedProtobufError();
  }
}

/** Returns the last varint of field `number`, or 0. */
export function readNumberField(fields: readonly Field[], number: number): number {
  const value = fields.findLast((field) => field.number === number)?.value;
  return typeof value === 'number' ? value : 0;
}

/** Reads a `map<string, string>`: entries of {1: key, 2: value}, where later entries replace earlier ones. */
export function readMapField(fields: readonly Field[], number: number): Map<string, string> {
  const map = new Map<string, string>();
  for (const { number: of, value } of fields) {
    if (of !== number || !(value instanceof Uint8Array)) continue;
    const entry = decodeProtobuf(value);
    map.set(readStringField(entry, 1), readStringField(entry, 2));
  }
  return map;
}

/**
 * A field for `encodeProtobuf`: bytes (or a nested message), text, an integer or a boolean. Empty values are omitted.
 */
type FieldToEncode = readonly [number: number, value: Uint8Array | string | number | boolean];

/** Encodes a message. Wipes nothing: the result contains copies of the input bytes. */
export function encodeProtobuf(...fields: readonly FieldToEncode[]): Uint8Array {
  const parts: Uint8Array[] = [];
  for (const [number, value] of fields) {
    if (typeof value === 'number' || typeof value === 'boolean') {
      if (Number(value) !== 0) parts.push(encodeVarint(number * 8 + VARINT), encodeVarint(Number(value)));
      continue;
    }
    const bytes = typeof value === 'string' ? new TextEncoder().encode(value) : value;
    if (bytes.length > 0) parts.push(encodeVarint(number * 8 + LENGTH), encodeVarint(bytes.length), bytes);
  }
  return concatBytes(parts);
}

/** Returns the fields of a `map<string, string>`, including entries with an empty value. */
export function encodeMapField(number: number, map: Readonly<Record<string, string>>): FieldToEncode[] {
  return Object.entries(map).map(([key, value]) => [number, encodeProtobuf([1, key], [2, value])] as const);
}

/** Encodes a varint: groups of seven bits, least significant first. */
function encodeVarint(value: number): Uint8Array {
  const bytes: number[] = [];
  let rest = value;
  for (; rest > 0x7f; rest = Math.floor(rest / 0x80)) bytes.push((rest % 0x80) | 0x80);
  bytes.push(rest);
  return Uint8Array.from(bytes);
}
