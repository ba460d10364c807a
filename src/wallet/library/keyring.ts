import { createCipheriv, createDecipheriv, randomFillSync } from 'node:crypto';
import { NodeError } from './node-error.ts';

/* Seals and opens the records that a node's program keeps in its own database: see docs/format-keyring.md. */

/** A node's data keys. Printing, serialising or copying the object shows no key. */
export interface Keyring {
  readonly name: string;
  readonly node: string;
  readonly epoch: number;
  /** The version that `seal` uses. Undefined if no generated key has a verified backup. */
  readonly current: number | undefined;
  readonly versions: readonly KeyVersion[];
  /**
   * Encrypts a share with the current version. The record opens only with the same keyring, node and key ID.
   * @param keyId the program's name for the key, such as a customer's ID: 1 to 1024 bytes in UTF-8.
   * @throws NodeError `key-id-invalid`, `share-invalid`, `key-version-missing`, `handover-wiped`.
   */
  readonly seal: (keyId: string, share: Uint8Array) => Uint8Array;
  /**
   * Decrypts a record. The caller wipes the result.
   * @throws NodeError `key-id-invalid`, `record-invalid`, `record-rejected`, `key-version-missing`,
   * `key-version-imported`, `handover-wiped`.
   */
  readonly open: (keyId: string, sealed: Uint8Array) => Uint8Array;
  /**
   * Returns the version in a record's header, without checking that the record opens.
   * @throws NodeError `record-invalid`.
   */
  readonly getVersion: (sealed: Uint8Array) => number;
  /**
   * Returns a copy of a version's key, for example an imported one for older records. The caller wipes the copy.
   * @throws NodeError `key-version-missing`, `handover-wiped`.
   */
  readonly getKey: (version: number) => Uint8Array;
  /** Counts the records of each version for `quorate keyring destroy --usage`. Pass every record of this node. */
  readonly createUsageReport: {
    (records: Iterable<Uint8Array>): UsageReport;
    (records: AsyncIterable<Uint8Array>): Promise<UsageReport>;
  };
  /** Overwrites every key; `seal`, `open` and `getKey` throw afterwards. */
  readonly wipe: () => void;
}

export interface KeyVersion {
  readonly version: number;
  /** An imported key never seals or opens a record: only `getKey` returns it. */
  readonly imported: boolean;
}

/** Public data. Write it to a file with `JSON.stringify`. */
export interface UsageReport {
  readonly format: 'quorate-keyring-usage/1';
  readonly keyring: string;
  readonly node: string;
  readonly challenge: string;
  /** The start of the count, in ISO 8601. */
  readonly time: string;
  /** The number of records, by version. */
  readonly records: Readonly<Record<string, number>>;
  /** The number of values that are not sealed records. */
  readonly unreadable: number;
}

export interface KeyringContents {
  readonly name: string;
  readonly node: string;
  readonly epoch: number;
  /** 64 hexadecimal digits that tie a usage report to this epoch. */
  readonly challenge: string;
  readonly current?: number | undefined;
  readonly keys: readonly (KeyVersion & { readonly key: Uint8Array })[];
}

const CIPHER = 'aes-256-gcm';
const FORMAT_LABEL = 'quorate-sealed/1';
const FORMAT_BYTE = 1;
const KEY_BYTES = 32;
const HEADER_BYTES = 5;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;
const LENGTH_BYTES = 2;
const CIPHERTEXT_OFFSET = HEADER_BYTES + NONCE_BYTES;
const OVERHEAD_BYTES = CIPHERTEXT_OFFSET + TAG_BYTES;
const MAX_KEY_ID_BYTES = 1024;
const MIN_RELEASED_BYTES = 16 * 1024;
const MAX_VERSION = 2 ** 32 - 1;
// Without this option, Node accepts a truncated tag.
const CIPHER_OPTIONS = { authTagLength: TAG_BYTES };
// UTF-8 encodes every lone surrogate as U+FFFD, so two key IDs would have the same associated data.
const LONE_SURROGATE = /\p{Surrogate}/u;

interface LoadedKey extends KeyVersion {
  readonly key: Uint8Array;
  readonly header: Uint8Array;
  /** The associated data up to the key ID. */
  readonly context: Uint8Array;
}

/**
 * Builds a keyring from copies of the keys. The caller wipes the originals.
 * @throws NodeError `handover-invalid`.
 */
export function createKeyring(contents: KeyringContents): Keyring {
  assertConsistent(contents);
  const { name, node, epoch, challenge, current } = contents;
  const keys = new Map<number, LoadedKey>();
  for (const { version, imported, key } of contents.keys) {
    const header = Buffer.alloc(HEADER_BYTES, FORMAT_BYTE);
    header.writeUInt32BE(version, 1);
    const context = appendText(appendText(Buffer.concat([Buffer.from(FORMAT_LABEL), header]), name), node);
    keys.set(version, { version, imported, key: new Uint8Array(key), header, context });
  }
  let isWiped = false;

  const findKey = (version: number | undefined): LoadedKey => {
    if (isWiped) throw new NodeError('handover-wiped', 'the keyring was wiped', 'Call wipe() only after its last use.');
    const found = version === undefined ? undefined : keys.get(version);
    if (found === undefined) throw missingVersion(name, version);
    return found;
  };

  return {
    name,
    node,
    epoch,
    current,
    versions: contents.keys.map(({ version, imported }) => ({ version, imported })),
    seal: (keyId, share) => sealRecord(findKey(current), keyId, share),
    open: (keyId, sealed) => openRecord(findKey(getVersion(sealed)), keyId, sealed),
    getVersion,
    getKey: (version) => new Uint8Array(findKey(version).key),
    createUsageReport: ((records: Iterable<Uint8Array> | AsyncIterable<Uint8Array>) =>
      countRecords({ keyring: name, node, challenge }, records)) as Keyring['createUsageReport'],
    wipe: () => {
      isWiped = true;
      for (const { key } of keys.values()) key.fill(0);
    },
  };
}

function sealRecord({ key, header, context }: LoadedKey, keyId: string, share: Uint8Array): Uint8Array {
  assertKeyId(keyId);
  if (!(share instanceof Uint8Array)) {
    throw new NodeError('share-invalid', 'cannot seal the share: it is not a byte array', 'Pass a Uint8Array.');
  }
  const sealed = Buffer.allocUnsafeSlow(OVERHEAD_BYTES + share.length);
  sealed.set(header);
  const nonce = randomFillSync(sealed.subarray(HEADER_BYTES, CIPHERTEXT_OFFSET));
  const cipher = createCipheriv(CIPHER, key, nonce, CIPHER_OPTIONS).setAAD(appendText(context, keyId));
  const ciphertext = cipher.update(share);
  sealed.set(ciphertext, CIPHERTEXT_OFFSET);
  release(ciphertext);
  cipher.final();
  sealed.set(cipher.getAuthTag(), sealed.length - TAG_BYTES);
  return sealed;
}

function openRecord({ version, imported, key, context }: LoadedKey, keyId: string, sealed: Uint8Array): Uint8Array {
  assertKeyId(keyId);
  if (imported) {
    const message = `cannot open the record: its key version ${version} is imported, and seals no records`;
    throw new NodeError('key-version-imported', message, 'Decrypt older records yourself, with getKey(version).');
  }
  const decipher = createDecipheriv(CIPHER, key, sealed.subarray(HEADER_BYTES, CIPHERTEXT_OFFSET), CIPHER_OPTIONS);
  decipher.setAAD(appendText(context, keyId)).setAuthTag(sealed.subarray(-TAG_BYTES));
  const share = decipher.update(sealed.subarray(CIPHERTEXT_OFFSET, -TAG_BYTES));
  try {
    decipher.final();
  } catch {
    // Under another key ID, these bytes are the real share.
    share.fill(0);
    throw new NodeError(
      'record-rejected',
      'cannot open the record: it was changed, or belongs to another key ID, node or keyring',
      'Pass the key ID that sealed the record, or restore the record from a backup of the database.',
    );
  }
  return share;
}

/** Frees a large buffer at once. Left to the garbage collector, the copies of large records cost more than AES itself. */
function release({ buffer, length }: Uint8Array): void {
  if (length < MIN_RELEASED_BYTES || length !== buffer.byteLength) return;
  (buffer as ArrayBuffer & { transfer: (length: number) => unknown }).transfer(0);
}

function getVersion(sealed: Uint8Array): number {
  const version = readVersion(sealed);
  if (version !== undefined) return version;
  throw new NodeError(
    'record-invalid',
    'the value is not a sealed record',
    'Pass the bytes that seal() returned, unchanged, as a Uint8Array.',
  );
}

function readVersion(sealed: unknown): number | undefined {
  if (!(sealed instanceof Uint8Array) || sealed.length < OVERHEAD_BYTES || sealed[0] !== FORMAT_BYTE) return undefined;
  let version = 0;
  for (let offset = 1; offset < HEADER_BYTES; offset += 1) version = version * 256 + (sealed[offset] ?? 0);
  return version === 0 ? undefined : version;
}

function countRecords(
  owner: Pick<UsageReport, 'keyring' | 'node' | 'challenge'>,
  values: Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
): UsageReport | Promise<UsageReport> {
  const records: Record<string, number> = {};
  const time = new Date().toISOString();
  const report = { format: 'quorate-keyring-usage/1' as const, ...owner, time, records, unreadable: 0 };
  const count = (sealed: Uint8Array): void => {
    const version = readVersion(sealed);
    if (version === undefined) report.unreadable += 1;
    else records[version] = (records[version] ?? 0) + 1;
  };
  if (Symbol.asyncIterator in values) {
    return (async () => {
      for await (const sealed of values) count(sealed);
      return report;
    })();
  }
  for (const sealed of values) count(sealed);
  return report;
}

/** Returns `prefix`, the text's length in UTF-8 as a big-endian uint16, and the text. */
function appendText(prefix: Uint8Array, text: string): Uint8Array {
  const length = Buffer.byteLength(text);
  const bytes = Buffer.allocUnsafe(prefix.length + LENGTH_BYTES + length);
  bytes.set(prefix);
  bytes.write(text, bytes.writeUInt16BE(length, prefix.length));
  return bytes;
}

function assertKeyId(keyId: unknown): void {
  if (isEncodable(keyId)) return;
  const hint = `Pass a well-formed string of 1 to ${MAX_KEY_ID_BYTES} bytes in UTF-8.`;
  throw new NodeError('key-id-invalid', 'the key ID is invalid', hint);
}

function isEncodable(text: unknown): boolean {
  if (typeof text !== 'string' || text === '') return false;
  return Buffer.byteLength(text) <= MAX_KEY_ID_BYTES && !LONE_SURROGATE.test(text);
}

function assertConsistent({ name, node, current, keys }: KeyringContents): void {
  const fail = (reason: string): never => {
    const hint = 'Run `quorate node boot` again, and pass its output to the program unchanged.';
    throw new NodeError('handover-invalid', `the keyring from quorate node boot is damaged: ${reason}`, hint);
  };
  if (!isEncodable(name) || !isEncodable(node)) fail("its name or its node's name is invalid");
  if (new Set(keys.map(({ version }) => version)).size !== keys.length) fail('it lists a version twice');
  for (const { version, imported, key } of keys) {
    if (!Number.isInteger(version) || version < 1 || version > MAX_VERSION) fail('a version number is invalid');
    if (imported ? key.length === 0 : key.length !== KEY_BYTES) fail(`the key of version ${version} has a wrong size`);
  }
  if (current !== undefined && !keys.some(({ version, imported }) => version === current && !imported)) {
    fail('its current version is not one of its generated keys');
  }
}

function missingVersion(name: string, version: number | undefined): NodeError {
  if (version === undefined) {
    return new NodeError(
      'key-version-missing',
      `the keyring ${name} has no generated key with a verified backup`,
      `Run \`quorate keyring rotate ${name}\` on this node, then restart the program.`,
    );
  }
  return new NodeError(
    'key-version-missing',
    `the keyring ${name} has no key version ${Number.isInteger(version) ? version : 'of that number'}`,
    `Restart the program if the keyring was rotated. \`quorate shares status ${name}\` lists its versions.`,
  );
}
