import { type FileHandle, open } from 'node:fs/promises';
import { join } from 'node:path';
import { QuorateError } from '../../core/errors.ts';

/*
 * Reads a peer's Raft storage directly from its bbolt file, as applied so far. Both servers keep all storage entries in
 * one bucket. The peer may be running and writing to the file.
 */

const MAGIC = 0xed0cdaed;
/** Sizes in bytes of a page header and of each element that follows it. */
const [HEADER, ELEMENT] = [16, 16];
const LEAF = 2;
/** Limits the attempts to read a file that changes during the read. */
const MAX_READ_ATTEMPTS = 50;
/** Upper bound for a page, based on the servers' size limit for one entry. */
const MAX_PAGE_BYTES = 64 << 20;

interface Meta {
  readonly pageSize: number;
  readonly root: number;
  readonly transaction: bigint;
}

/**
 * Reads raw values from a peer's Raft storage. Missing keys are omitted; without a storage file, the result is empty.
 * @param folder the `path` of the peer's `storage "raft"` stanza.
 * @throws QuorateError `file-invalid` if the file is corrupt or changes too fast; `file-missing` if it is not readable.
 */
export async function readRaftStorage(
  folder: string,
  keys: readonly string[],
): Promise<ReadonlyMap<string, Uint8Array>> {
  const path = join(folder, 'vault.db');
  const file = await open(path).catch((error: unknown) => {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw new QuorateError('file-missing', `${path} cannot be read`, { hint: 'Run this as root.' });
  });
  if (file === undefined) return new Map();
  try {
    for (let attemptsLeft = MAX_READ_ATTEMPTS; attemptsLeft > 0; attemptsLeft -= 1) {
      const before = await readNewestMeta(file);
      const values = await readValues(file, before, keys).catch((error: unknown) => {
        if (error instanceof RangeError) return undefined;
        throw error;
      });
      // Pages freed by a transaction are overwritten only by the next one.
      const after = await readNewestMeta(file);
      if (before.transaction !== after.transaction) continue;
      if (values === undefined) throw new QuorateError('file-invalid', `${path} is corrupt`);
      return values;
    }
  } finally {
    await file.close();
  }
  throw new QuorateError('file-invalid', `cannot read ${path}: it keeps changing during the read`);
}

async function readNewestMeta(file: FileHandle): Promise<Meta> {
  const first = await readMeta(file, 0);
  const second = await readMeta(file, first?.pageSize ?? 4096);
  const [newest] = [first, second].flatMap((one) => one ?? []).sort((a, b) => (a.transaction < b.transaction ? 1 : -1));
  if (newest === undefined) throw new QuorateError('file-invalid', "the server's vault.db is not a Raft storage file");
  return newest;
}

async function readMeta(file: FileHandle, position: number): Promise<Meta | undefined> {
  const bytes = await readBytes(file, position + HEADER, 64);
  if (bytes.length < 64 || bytes.readUInt32LE(0) !== MAGIC) return undefined;
  return {
    pageSize: bytes.readUInt32LE(8),
    root: Number(bytes.readBigUInt64LE(16)),
    transaction: bytes.readBigUInt64LE(48),
  };
}

async function readValues(
  file: FileHandle,
  { pageSize, root }: Meta,
  keys: readonly string[],
): Promise<ReadonlyMap<string, Uint8Array>> {
  const values = new Map<string, Uint8Array>();
  const bucket = await findValue(file, pageSize, root, 'data');
  const rootPageId = bucket === undefined ? 0 : Number(bucket.readBigUInt64LE(0));
  // An inline bucket, which has no page of its own, is too small to hold a server's data.
  if (rootPageId === 0) return values;
  for (const key of keys) {
    const value = await findValue(file, pageSize, rootPageId, key);
    if (value !== undefined) values.set(key, Uint8Array.from(value));
  }
  return values;
}

/**
 * Searches the B+tree from page `rootPageId` for a key.
 * @throws RangeError if the pages do not form a valid tree.
 */
async function findValue(
  file: FileHandle,
  pageSize: number,
  rootPageId: number,
  key: string,
): Promise<Buffer | undefined> {
  const searchKey = Buffer.from(key);
  let id = rootPageId;
  for (let depth = 0; depth < 32; depth += 1) {
    const header = await readBytes(file, id * pageSize, HEADER);
    const [flags, count, overflowPages] = [header.readUInt16LE(8), header.readUInt16LE(10), header.readUInt32LE(12)];
    const length = (overflowPages + 1) * pageSize;
    if (length > MAX_PAGE_BYTES) throw new RangeError('a bbolt page exceeds the size limit');
    const page = await readBytes(file, id * pageSize, length);
    let next: number | undefined;
    for (let index = 0; index < count; index += 1) {
      const element = HEADER + index * ELEMENT;
      const isLeaf = (flags & LEAF) !== 0;
      const start = element + page.readUInt32LE(element + (isLeaf ? 4 : 0));
      const end = start + page.readUInt32LE(element + (isLeaf ? 8 : 4));
      const order = Buffer.compare(page.subarray(start, end), searchKey);
      if (isLeaf && order === 0) return page.subarray(end, end + page.readUInt32LE(element + 12));
      if (isLeaf) continue;
      // Descend into the last child whose first key is not greater than the wanted key.
      if (order <= 0 || next === undefined) next = Number(page.readBigUInt64LE(element + 8));
      if (order > 0) break;
    }
    if (next === undefined) return undefined;
    id = next;
  }
  throw new RangeError('the bbolt tree exceeds the depth limit');
}

async function readBytes(file: FileHandle, position: number, length: number): Promise<Buffer> {
  const { buffer, bytesRead } = await file.read(Buffer.alloc(length), 0, length, position);
  return buffer.subarray(0, bytesRead);
}
