import { createHash } from 'node:crypto';
import { Readable } from 'node:stream';
import { gzipSync } from 'node:zlib';
import { readSnapshotArchive } from '../../src/ceremony/snapshot/archive.ts';
import { encodeProtobuf } from '../../src/core/protobuf.ts';

/* Writes snapshots as the servers do, for contents that no healthy server would write. */

const BLOCK_BYTES = 512;

function tarEntry(name: string, content: Uint8Array): Buffer {
  const octal = (value: number, digits: number): string => `${value.toString(8).padStart(digits, '0')}\0`;
  const header = Buffer.alloc(BLOCK_BYTES);
  header.write(name);
  header.write(`${octal(0o600, 7)}${octal(0, 7)}${octal(0, 7)}${octal(content.length, 11)}`, 100);
  header.write(`${octal(1_800_000_000, 11)}        0`, 136);
  header.write('ustar\u000000', 257);
  const sum = header.reduce((total, byte) => total + byte, 0);
  header.write(octal(sum, 6), 148);
  return Buffer.concat([header, content, Buffer.alloc(-content.length & (BLOCK_BYTES - 1))]);
}

/** The `state.bin` with these entries. */
export function encodeEntries(entries: Iterable<readonly [key: string, value: Uint8Array]>): Buffer {
  // Without its first byte, the tag, a bytes field is the length and the bytes.
  return Buffer.concat(
    [...entries].map(([key, value]) => encodeProtobuf([1, encodeProtobuf([1, key], [2, value])]).subarray(1)),
  );
}

/** @param checksummed the `state.bin` that the checksums are of, where that is another. */
export function buildSnapshot(state: Buffer, checksummed = state): Buffer {
  const servers = [{ Suffrage: 0, ID: 'peer-1', Address: '127.0.0.1:1' }];
  const fields = { Version: 1, ID: 'bolt-snapshot', Index: 99, Term: 3, ConfigurationIndex: 1, Size: state.length };
  const meta = Buffer.from(JSON.stringify({ ...fields, Configuration: { Servers: servers } }));
  const hash = (bytes: Buffer): string => createHash('sha256').update(bytes).digest('hex');
  const files = {
    'meta.json': meta,
    'state.bin': state,
    'SHA256SUMS': Buffer.from(`${hash(meta)}  meta.json\n${hash(checksummed)}  state.bin\n`),
    'SHA256SUMS.sealed': Buffer.from('sealed'),
  };
  const entries = Object.entries(files).map(([name, content]) => tarEntry(name, content));
  return gzipSync(Buffer.concat([...entries, Buffer.alloc(2 * BLOCK_BYTES)]));
}

/** Returns the snapshot with changed values, and with checksums that match them. */
export async function rewriteSnapshot(snapshot: Buffer, edit: (key: string, value: Buffer) => Buffer): Promise<Buffer> {
  const entries: [string, Buffer][] = [];
  for await (const { key, value } of readSnapshotArchive(Readable.from([snapshot]), 'the snapshot')) {
    entries.push([key, edit(key, Buffer.from(value))]);
  }
  return buildSnapshot(encodeEntries(entries));
}
