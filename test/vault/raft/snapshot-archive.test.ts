import { gunzipSync, gzipSync } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import { readRaftSnapshotFiles } from '../../../src/vault/raft/snapshot-archive.ts';

const FILES = {
  'meta.json': '{}',
  'state.bin': 'storage '.repeat(300),
  'SHA256SUMS': 'sums',
  'SHA256SUMS.sealed': 'x',
};

const octal = (number: number): string => `${number.toString(8).padStart(11, '0')}\0`;

/** An entry of a tar archive: as much of its header as is read, and the text. */
function entry(name: string, text: string, { type = '0', size = text.length } = {}): Buffer {
  const bytes = Buffer.alloc(512 + Math.ceil(text.length / 512) * 512);
  bytes.write(name);
  bytes.write(octal(size), 124);
  bytes.write(type, 156);
  bytes.write('ustar', 257);
  bytes.write(text, 512);
  return bytes;
}

const END = Buffer.alloc(1024);
const entries = (names = Object.keys(FILES)): Buffer =>
  Buffer.concat([...names.map((name) => entry(name, FILES[name as keyof typeof FILES])), END]);

/** What the files hold, when the snapshot comes in pieces of `size` bytes. */
async function read(snapshot: Uint8Array, size = 100): Promise<Record<string, string>> {
  const pieces = function* (): Generator<Uint8Array> {
    for (let at = 0; at < snapshot.length; at += size) yield snapshot.subarray(at, at + size);
  };
  const found: Record<string, string> = {};
  for await (const { file, bytes } of readRaftSnapshotFiles(pieces() as unknown as AsyncIterable<Uint8Array>)) {
    found[file] = (found[file] ?? '') + Buffer.from(bytes).toString();
  }
  return found;
}

describe('a Raft snapshot', () => {
  it('is read file by file, in whatever pieces it comes', async () => {
    for (const size of [1, 7, 1 << 20]) expect(await read(gzipSync(entries()), size)).toEqual(FILES);
  });

  it('may have the size of a very large file in an entry of its own', async () => {
    const { 'meta.json': meta, 'state.bin': state } = FILES;
    const large = [
      entry('meta.json', meta),
      entry('PaxHeaders.0/state.bin', `20 size=${state.length}\n`, { type: 'x' }),
      entry('state.bin', state, { size: 0 }),
      entries(['SHA256SUMS', 'SHA256SUMS.sealed']),
    ];
    expect(await read(gzipSync(Buffer.concat(large)))).toEqual(FILES);
  });

  it('is refused when it is cut off anywhere, or is none', async () => {
    const whole = gzipSync(entries());
    const broken = [
      ...[0, 10, whole.length >> 1, whole.length - 1].map((length) => whole.subarray(0, length)),
      gzipSync(entries(['meta.json', 'state.bin', 'SHA256SUMS'])),
      gzipSync(gunzipSync(whole).subarray(0, 2000)),
      gzipSync('text'.repeat(1000)),
      Buffer.from('text'),
    ];
    for (const one of broken) await expect(read(one)).rejects.toMatchObject({ code: 'file-invalid' });
  });

  it('lets through why it cannot be read', async () => {
    const failing = async function* (): AsyncGenerator<Uint8Array> {
      yield await Promise.resolve(gzipSync(entries()).subarray(0, 50));
      throw new Error('the disk is gone');
    };
    await expect(readRaftSnapshotFiles(failing()).next()).rejects.toThrow('the disk is gone');
  });
});
