import * as v from 'valibot';
import { QuorateError } from '../../core/errors.ts';
import {
  type ShareHeader,
  MAX_SHARE_INDEX,
  MAX_NUMERIC_SHARE_INDEX,
  MAX_COMMITMENT_POINTS,
  MAX_MPC_SHARE_BYTES,
  curvePointSchema,
  mpcRunIdSchema,
  sharingSchemeSchema,
} from './envelope.ts';
import { epochSchema } from './sign-and-parse-status-statement.ts';

/** Parsers that convert input from MPC programs and users to a header's canonical form. No message quotes a value. */

/** Fits the largest share in hexadecimal, plus the largest commitment. */
export const MAX_KEY_SHARE_JSON_BYTES = 2 * MAX_MPC_SHARE_BYTES + (128 << 10);

/** A share, and the public data that its JSON document includes. The receiver wipes the share. */
export interface KeyShareJsonInput {
  readonly share: Uint8Array;
  readonly scheme: string | undefined;
  readonly index: ShareHeader['index'] | undefined;
  readonly commitment: readonly string[] | undefined;
  readonly run: string | undefined;
  readonly epoch: number | undefined;
  readonly chainCode: string | undefined;
}

type ErrorFactory = (problem: string) => QuorateError;
const usageError: ErrorFactory = (problem) => new QuorateError('usage', `--${problem}`);
const documentError: ErrorFactory = (problem) =>
  new QuorateError('share-invalid', `the input is not a valid key share in JSON format: ${problem}`, {
    hint: 'Nothing was stored. Check that the MPC program succeeded, and that it prints one JSON object and nothing else.',
  });

/** Returns lower-case hexadecimal without `0x`, or undefined if the text is not 1 to 128 hexadecimal bytes. */
export function normaliseHex(text: string): string | undefined {
  const hex = text.trim().toLowerCase().replace(/^0x/, '');
  return v.is(curvePointSchema, hex) ? hex : undefined;
}

export function parseSharingScheme(value: unknown, createError = usageError): string {
  const scheme = typeof value === 'string' ? value.toLowerCase() : '';
  if (v.is(sharingSchemeSchema, scheme)) return scheme;
  throw createError('scheme must be a name of up to 32 letters, digits, dots and dashes, such as dkls23');
}

export function parseShareIndex(value: unknown, createError = usageError): ShareHeader['index'] {
  // A JSON number above 2^53 has already lost precision.
  const text = typeof value === 'number' && Number.isSafeInteger(value) ? value.toString() : value;
  const index = typeof text === 'string' && /^(?:\d{1,100}|0x[0-9a-f]{1,100})$/i.test(text) ? BigInt(text) : -1n;
  if (index >= 0n && index <= MAX_SHARE_INDEX)
    return index <= MAX_NUMERIC_SHARE_INDEX ? Number(index) : index.toString();
  throw createError(
    'index must be a whole number of at most 256 bits, in decimal or 0x hexadecimal; in JSON, write a large index as a string',
  );
}

export function parseCommitment(value: unknown, createError = usageError): string[] {
  const list: readonly unknown[] = Array.isArray(value) ? value : [undefined];
  if (list.length > MAX_COMMITMENT_POINTS)
    throw createError(`commitment has more than ${MAX_COMMITMENT_POINTS} points`);
  return list.map((point) => {
    const hex = typeof point === 'string' ? normaliseHex(point) : undefined;
    if (hex !== undefined) return hex;
    throw createError('commitment must be a list of points of 1 to 128 bytes each, in hexadecimal');
  });
}

export function parseMpcRunId(value: unknown, createError = usageError): string {
  if (v.is(mpcRunIdSchema, value)) return value;
  throw createError('the MPC protocol run id must have 1 to 128 letters, digits and . _ : -');
}

function parseChainCode(value: unknown, createError = usageError): string {
  const hex = typeof value === 'string' ? normaliseHex(value) : undefined;
  if (hex?.length === 64) return hex;
  throw createError(`${createError === usageError ? 'chain-code' : 'chainCode'} must have 32 bytes, in hexadecimal`);
}

const SHARE_DOCUMENT_KEYS = ['share', 'shareHex', 'scheme', 'index', 'commitment', 'run', 'epoch', 'chainCode'];

/** @throws QuorateError `share-invalid`. */
export function parseKeyShareJson(text: string): KeyShareJsonInput {
  const parsed = v.safeParse(v.pipe(v.string(), v.parseJson(), v.record(v.string(), v.unknown())), text);
  if (!parsed.success || !text.trimStart().startsWith('{')) {
    throw documentError(text.trim() === '' ? 'it is empty' : 'it is not a JSON object');
  }
  const fields = parsed.output;
  if (Object.keys(fields).some((key) => !SHARE_DOCUMENT_KEYS.includes(key)))
    throw documentError(`the only allowed JSON keys are ${SHARE_DOCUMENT_KEYS.join(', ')}`);
  const optional = <T>(key: string, parse: (value: unknown, createError: ErrorFactory) => T): T | undefined =>
    fields[key] === undefined ? undefined : parse(fields[key], documentError);
  return {
    scheme: optional('scheme', parseSharingScheme),
    index: optional('index', parseShareIndex),
    commitment: optional('commitment', parseCommitment),
    run: optional('run', parseMpcRunId),
    chainCode: optional('chainCode', parseChainCode),
    epoch: optional('epoch', (value) => {
      if (v.is(epochSchema, value)) return value;
      throw documentError('epoch (the key share version) must be a positive integer');
    }),
    share: decodeShare(fields['share'], fields['shareHex']),
  };
}

/** Decodes the share. Validates the text first, because Node's decoders skip invalid characters. */
function decodeShare(base64: unknown, hex: unknown): Uint8Array {
  if ((base64 === undefined) === (hex === undefined)) throw documentError('it must have either share or shareHex');
  if (hex !== undefined) {
    if (typeof hex !== 'string' || !/^(?:0x)?[0-9a-f]*$/i.test(hex) || hex.length % 2 !== 0) {
      throw documentError('shareHex is not hexadecimal');
    }
    return decode(hex.replace(/^0x/i, ''), 'hex');
  }
  const isBase64 =
    typeof base64 === 'string' &&
    /^[\w+/-]*={0,2}$/.test(base64) &&
    (base64.endsWith('=') ? base64.length % 4 === 0 : base64.length % 4 !== 1);
  if (!isBase64) throw documentError('share is not base64');
  return decode(base64, 'base64');
}

/** Decodes into dedicated memory that can be wiped: `Buffer.from` would use Node's shared pool. */
function decode(text: string, encoding: 'hex' | 'base64'): Uint8Array {
  const bytes = Buffer.alloc(Buffer.byteLength(text, encoding));
  return new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.write(text, encoding));
}
