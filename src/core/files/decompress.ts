import { spawn, spawnSync } from 'node:child_process';
import { readSync } from 'node:fs';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { constants, createGunzip, gunzipSync } from 'node:zlib';
import { QuorateError } from '../errors.ts';

/**
 * The formats that logrotate is configured with, by their first bytes: a rotated file may have any name. Node has no
 * decoder for xz and bzip2, and its zstd decoder accepts truncated input, so these three use the program of that name.
 */
const FORMATS = {
  gzip: /^1f8b/,
  zstd: /^28b52ffd|^5.2a4d18/,
  xz: /^fd377a585a00/,
  bzip2: /^425a683[1-9]/,
} as const;
type Format = keyof typeof FORMATS;

const MAGIC_BYTES = 6;
const CHUNK_BYTES = 1 << 18;
/** bzip2 writes nothing until it has read a whole block of 900 kB. */
const COMPRESSED_HEAD_BYTES = 1 << 20;

function detectFormat(start: Buffer): Format | undefined {
  const hex = start.toString('hex', 0, MAGIC_BYTES);
  return (Object.keys(FORMATS) as Format[]).find((format) => FORMATS[format].test(hex));
}

/** Compressed input that is corrupt or truncated. The bytes before the damage were delivered. */
export class CorruptArchiveError extends Error {}

/**
 * Yields the content of a stream, decompressed if necessary. The source may reuse its buffer for each chunk.
 * @throws CorruptArchiveError; QuorateError `program-missing`; the errors of the source.
 */
export async function* decompress(source: AsyncIterable<Buffer>): AsyncGenerator<Buffer, undefined> {
  const chunks = source[Symbol.asyncIterator]();
  try {
    let start = Buffer.alloc(0);
    while (start.length < MAGIC_BYTES) {
      const next = await chunks.next();
      if (next.done === true) break;
      start = Buffer.concat([start, next.value]);
    }
    const format = detectFormat(start);
    const allChunks = async function* (): AsyncGenerator<Buffer> {
      yield start;
      // A decoder reads ahead, so it needs copies.
      for await (const chunk of { [Symbol.asyncIterator]: () => chunks })
        yield format === undefined ? chunk : Buffer.from(chunk);
    };
    if (format === undefined) yield* allChunks();
    else yield* format === 'gzip' ? gunzip(allChunks()) : runDecoder(format, allChunks());
    return undefined;
  } finally {
    await chunks.return?.();
  }
}

async function* gunzip(source: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  const decoder = createGunzip({ chunkSize: CHUNK_BYTES });
  let inputBytes = 0;
  const counting = async function* (): AsyncGenerator<Buffer> {
    for await (const chunk of source) {
      inputBytes += chunk.length;
      yield chunk;
    }
  };
  const piping = pipeline(Readable.from(counting()), decoder).catch(() => undefined);
  try {
    yield* decoder as AsyncIterable<Buffer>;
  } catch (error) {
    throw String((error as NodeJS.ErrnoException).code).startsWith('Z_') ? new CorruptArchiveError() : error;
  }
  await piping;
  // Node stops without an error at a zero byte after an archive, and ignores any data that follows.
  if (decoder.bytesWritten < inputBytes) throw new CorruptArchiveError();
}

/** Returns a minimal environment. A decoder needs no other variables, and some of them hold tokens. */
const decoderEnvironment = (): NodeJS.ProcessEnv => ({ PATH: process.env['PATH'] });

async function* runDecoder(program: Format, source: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  const child = spawn(program, ['-dc'], { env: decoderEnvironment(), stdio: 'pipe' });
  const exited = new Promise<Error | number | null>((resolve) => child.once('error', resolve).once('close', resolve));
  pipeline(Readable.from(source), child.stdin).catch(() => undefined);
  // bzip2 skips data after an archive with a warning, and exits with 0.
  const warned = new Promise<boolean>((resolve) => {
    child.stderr
      .on('data', () => {
        resolve(true);
      })
      .on('close', () => {
        resolve(false);
      });
  });
  try {
    yield* child.stdout as AsyncIterable<Buffer>;
    const result = await exited;
    if (result instanceof Error) {
      throw new QuorateError('program-missing', `the file is compressed with ${program}, which is not installed`, {
        hint: `Install ${program}, or decompress the file first.`,
      });
    }
    if (result !== 0 || (await warned)) throw new CorruptArchiveError();
  } finally {
    child.kill();
  }
}

/** Reads up to `length` bytes of content from the start of an open file. A corrupt archive has none. */
export function readDecompressedHead(descriptor: number, length: number): { content: Buffer; isCompressed: boolean } {
  const read = (bytes: number): Buffer => {
    const buffer = Buffer.allocUnsafe(bytes);
    return buffer.subarray(0, readSync(descriptor, buffer, 0, bytes, 0));
  };
  const start = read(length);
  const format = detectFormat(start);
  if (format === undefined) return { content: start, isCompressed: false };
  try {
    const content =
      format === 'gzip'
        ? gunzipSync(start, { finishFlush: constants.Z_SYNC_FLUSH })
        : spawnSync(format, ['-dc'], {
            input: read(COMPRESSED_HEAD_BYTES),
            maxBuffer: length,
            env: decoderEnvironment(),
          }).stdout;
    return { content: content.subarray(0, length), isCompressed: true };
  } catch {
    return { content: Buffer.alloc(0), isCompressed: true };
  }
}
