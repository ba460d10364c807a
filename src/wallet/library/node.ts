import { closeSync, fstatSync, readFileSync, readSync, writeSync } from 'node:fs';
import { isatty } from 'node:tty';
import { inspect } from 'node:util';
import { createKeyring, type Keyring } from './keyring.ts';
import { NodeError } from './node-error.ts';

/*
 * `quorate/node`, the library for the program of an MPC node. It runs inside that program, so it imports only Node's
 * own modules, and its declarations need no other types.
 */

export type { Keyring, KeyVersion, UsageReport } from './keyring.ts';
export { NodeError, type NodeErrorCode } from './node-error.ts';

/** The data that `quorate node boot` passes to the program. Printing or serialising it shows no secret. */
export interface Handover {
  readonly wallet: string;
  readonly node: string;
  /** The share of the committed epoch; the same object as `shares[0]`. */
  readonly current: EpochShare;
  /** The committed epoch, followed by the previous one while the nodes move between them. */
  readonly shares: readonly EpochShare[];
  /** Present with `quorate node boot --tls -`. */
  readonly tls: NodeTls | undefined;
  /** Present with `quorate node boot --keyring`. */
  readonly keyring?: Keyring | undefined;
  /**
   * Overwrites every share and the keyring; using them or `tls.node` throws afterwards. JavaScript cannot overwrite
   * strings, so the parsed JSON text stays in the heap until the garbage collector reuses its memory.
   */
  readonly wipe: () => void;
}

/** The keyring that `quorate node boot` passes to the program. Its `wipe` also covers `tls.node`. */
export interface KeyringHandover extends Keyring {
  /** Present with `quorate node boot --tls -`. */
  readonly tls: NodeTls | undefined;
}

/** This node's share of one epoch, with the epoch's public data. */
export interface EpochShare {
  readonly epoch: number;
  readonly scheme: string;
  readonly threshold: number;
  readonly index: bigint;
  /** The index of every node, by name. */
  readonly indexes: Readonly<Record<string, bigint>>;
  /** Hexadecimal values; the first is the wallet's public key. */
  readonly commitment: readonly string[];
  /** The BIP 32 chain code in 64 hexadecimal digits, if the wallet has one. */
  readonly chainCode?: string | undefined;
  /** The identifier of the protocol run that generated the shares, if the program stated one. */
  readonly run: string | undefined;
  /** The 32-byte message of the epoch's test signature, for `quorate shares confirm`. */
  readonly challenge: Uint8Array;
  /** Secret. Not enumerable: `{ ...current }` does not copy it. */
  readonly share: Uint8Array;
}

export interface NodeTls {
  /** The private key and its certificate, as PEM. Secret. Not enumerable: `{ ...tls }` does not copy it. */
  readonly node: string;
  /** The root certificates of the other nodes, as PEM. */
  readonly peers: string;
}

/** The result of a key generation or refresh on one node. */
export interface NewShare {
  /** `feldman-ed25519` and `feldman-secp256k1` are verified by quorate; shares of other schemes are opaque bytes. */
  readonly scheme: string;
  readonly index: number | bigint;
  /** Hexadecimal values: the wallet's public key, followed by the other points of a Feldman commitment. */
  readonly commitment: readonly string[];
  /** The same text on all nodes of one protocol run: 1 to 128 letters, digits and `._:-`. */
  readonly run: string;
  /** At most 4 MiB. The caller wipes it. */
  readonly share: Uint8Array;
  readonly epoch?: number;
  /** The BIP 32 chain code in 64 hexadecimal digits, the same on all nodes. Later epochs inherit it. */
  readonly chainCode?: string | undefined;
}

const DESCRIPTOR_VARIABLE = 'QUORATE_SHARES_FD';
const STANDARD_OUTPUT = 1;
const MAX_NUMERIC_INDEX = 65_535n;
const MAX_INDEX = 2n ** 256n - 1n;
const MAX_SHARE_BYTES = 4 * 1024 * 1024;
const FULL_PIPE_PAUSE_MS = 2;
const REDACTED = '[redacted]';
const BOOT_HINT =
  'Start the program with `quorate node boot WALLET --exec -- PROGRAM`, and call readHandover() only once.';
const PUT_HINT = 'Pipe the program into `quorate shares put WALLET --from-json`.';

/**
 * Reads the handover of `quorate node boot --exec` from descriptor 3, and closes the descriptor.
 * @param file the file that `quorate node boot --output` wrote, to read instead. It is not deleted.
 * @throws NodeError `handover-missing`, `handover-outdated`, `handover-invalid`.
 */
export function readHandover(file?: string): Handover {
  return parseHandover(readDocument(file));
}

/**
 * Reads the keyring of `quorate node boot KEYRING --exec` from descriptor 3, and closes the descriptor. A program that
 * also needs a wallet's shares calls `readHandover` instead.
 * @param file the file that `quorate node boot --output` wrote, to read instead. It is not deleted.
 * @throws NodeError `handover-missing`, `handover-invalid`, `keyring-missing`.
 */
export function readKeyring(file?: string): KeyringHandover {
  const document = readDocument(file);
  const secrets = new SecretStore();
  try {
    const keyring = parseKeyring(document, secrets);
    if (keyring === undefined) {
      const hint = 'Start the program with `quorate node boot KEYRING --exec -- PROGRAM`, or add `--keyring KEYRING`.';
      throw new NodeError('keyring-missing', 'quorate node boot passed no keyring to the program', hint);
    }
    return { ...keyring, tls: parseTls(document, secrets), wipe: secrets.wipe };
  } catch (error) {
    secrets.wipe();
    throw error;
  }
}

/**
 * Writes a share to standard output for `quorate shares put --from-json`, and returns when all of it is written. The
 * program must print nothing else there.
 * @throws NodeError `share-invalid`, `output-terminal`, `output-failed`.
 */
export function writeShare({ scheme, index, commitment, run, share, epoch, chainCode }: NewShare): void {
  const exactIndex = toIndex(index);
  if (!isText(scheme)) throw invalidShare('scheme', 'a name');
  if (exactIndex === undefined) throw invalidShare('index', 'a safe integer or a bigint from 0 to 2^256 - 1');
  if (!isHexList(commitment) || commitment.length === 0) {
    throw invalidShare('commitment', 'a list of hexadecimal strings that starts with the public key');
  }
  if (!isText(run) || !/^[\w.:-]{1,128}$/.test(run)) throw invalidShare('run', '1 to 128 letters, digits and ._:-');
  if (epoch !== undefined && !isPositiveInteger(epoch)) throw invalidShare('epoch', 'a positive integer');
  if (chainCode !== undefined && !isHex32(chainCode)) throw invalidShare('chainCode', '64 hexadecimal digits');
  if (!(share instanceof Uint8Array) || share.length === 0 || share.length > MAX_SHARE_BYTES) {
    throw invalidShare('share', 'a Uint8Array of 1 byte to 4 MiB');
  }
  if (isatty(STANDARD_OUTPUT)) {
    throw new NodeError('output-terminal', 'refusing to write a key share to a terminal', PUT_HINT);
  }
  const document = {
    scheme,
    epoch,
    index: exactIndex <= MAX_NUMERIC_INDEX ? Number(exactIndex) : exactIndex.toString(),
    commitment,
    chainCode,
    run,
    share: Buffer.from(share.buffer, share.byteOffset, share.length).toString('base64'),
  };
  const bytes = new TextEncoder().encode(`${JSON.stringify(document)}\n`);
  try {
    writeOutput(bytes);
  } finally {
    bytes.fill(0);
  }
}

function readDocument(file: string | undefined): JsonObject {
  const bytes = file === undefined ? readDescriptor() : readFile(file);
  try {
    const document = parseJson(bytes);
    if (!isObject(document)) throw invalidHandover('it is not a JSON object');
    return document;
  } finally {
    bytes.fill(0);
  }
}

function readDescriptor(): Uint8Array {
  const value = process.env[DESCRIPTOR_VARIABLE];
  if (value === undefined) {
    const message = `the program was not started by quorate node boot, or has already read its key shares: ${DESCRIPTOR_VARIABLE} is not set`;
    throw new NodeError('handover-missing', message, BOOT_HINT);
  }
  const descriptor = /^\d+$/.test(value) ? Number(value) : -1;
  const size = getFileSize(descriptor);
  // A child process inherits the variable without the file. Its descriptor 3 belongs to Node, and must stay open.
  if (size === undefined) {
    throw new NodeError('handover-missing', `the descriptor in ${DESCRIPTOR_VARIABLE} is not an open file`, BOOT_HINT);
  }
  // The next file that the program opens gets the same number, and must not be mistaken for the handover.
  Reflect.deleteProperty(process.env, DESCRIPTOR_VARIABLE);
  const bytes = new Uint8Array(size);
  try {
    // By position, because all programs of a wrapper script share the descriptor's offset.
    for (let offset = 0, count = 1; offset < size && count > 0; offset += count) {
      count = readSync(descriptor, bytes, offset, size - offset, offset);
    }
    return bytes;
  } catch (error) {
    bytes.fill(0);
    throw new NodeError(
      'handover-missing',
      `cannot read the key shares from quorate node boot (${getSystemCode(error)})`,
      BOOT_HINT,
    );
  } finally {
    closeSync(descriptor);
  }
}

function getFileSize(descriptor: number): number | undefined {
  try {
    const status = fstatSync(descriptor);
    return status.isFile() ? status.size : undefined;
  } catch {
    return undefined;
  }
}

function readFile(file: string): Uint8Array {
  try {
    return readFileSync(file);
  } catch (error) {
    const hint = 'Pass the path of the file that `quorate node boot WALLET --output FILE` wrote.';
    throw new NodeError(
      'handover-missing',
      `cannot read the key share file from quorate node boot (${getSystemCode(error)})`,
      hint,
    );
  }
}

function writeOutput(bytes: Uint8Array): void {
  for (let offset = 0; offset < bytes.length;) {
    try {
      offset += writeSync(STANDARD_OUTPUT, bytes, offset);
    } catch (error) {
      const code = getSystemCode(error);
      if (code !== 'EAGAIN') {
        throw new NodeError('output-failed', `cannot write the share to standard output (${code})`, PUT_HINT);
      }
      // Node makes a pipe non-blocking as soon as the program touches process.stdout.
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, FULL_PIPE_PAUSE_MS);
    }
  }
}

function parseJson(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(new TextDecoder().decode(bytes));
  } catch {
    // The parser's message quotes its input.
    throw invalidHandover('it is not complete JSON');
  }
}

/** Ignores unknown keys, which later versions of quorate may add. */
function parseHandover(document: JsonObject): Handover {
  const wallet = requireField(document, 'wallet', isText);
  const node = requireField(document, 'node', isText);
  const entries = requireField(document, 'shares', isObjectList);
  const secrets = new SecretStore();
  try {
    const shares = entries.map((entry) => parseShare(entry, secrets));
    const [current] = shares;
    if (current === undefined && document['keyring'] !== undefined) {
      const message = 'quorate node boot passed a keyring to the program, but no key share';
      throw new NodeError('handover-invalid', message, 'Call readKeyring() instead of readHandover().');
    }
    if (current === undefined) throw invalidHandover('it contains no share');
    const tls = parseTls(document, secrets);
    return { wallet, node, current, shares, tls, keyring: parseKeyring(document, secrets), wipe: secrets.wipe };
  } catch (error) {
    secrets.wipe();
    throw error;
  }
}

function parseShare(entry: JsonObject, secrets: SecretStore): EpochShare {
  const epoch = requireField(entry, 'epoch', isPositiveInteger);
  const encoded = requireField(entry, 'share', isText);
  if (Object.keys(entry).length === 2) {
    const message =
      'the share document from quorate node boot has no scheme, index or commitment: it comes from an older version of quorate';
    throw new NodeError('handover-outdated', message, 'Upgrade quorate on this node.');
  }
  const index = requireIndex(entry['index'], 'index');
  const indexes = Object.entries(requireField(entry, 'indexes', isObject)).map(
    ([name, value]) => [name, requireIndex(value, 'indexes')] as const,
  );
  const challenge = requireField(entry, 'challenge', isHex32);
  const fields = {
    epoch,
    scheme: requireField(entry, 'scheme', isText),
    threshold: requireField(entry, 'threshold', isPositiveInteger),
    index,
    indexes: Object.fromEntries(indexes),
    commitment: requireField(entry, 'commitment', isHexList),
    chainCode: readOptionalField(entry, 'chainCode', isHex32),
    run: readOptionalField(entry, 'run', isText),
    challenge: Uint8Array.from(Buffer.from(challenge, 'hex')),
  };
  // JSON.stringify throws on a bigint.
  const printable = {
    ...fields,
    index: index.toString(),
    indexes: Object.fromEntries(indexes.map(([name, value]) => [name, value.toString()])),
    challenge,
  };
  return secrets.attach(fields, 'share', decodeBase64(encoded, 'share'), printable);
}

function parseKeyring(document: JsonObject, secrets: SecretStore): Keyring | undefined {
  const entry = readOptionalField(document, 'keyring', isObject);
  if (entry === undefined) return undefined;
  const keys = [];
  try {
    for (const key of requireField(entry, 'keys', isObjectList)) {
      keys.push({
        version: requireField(key, 'version', isPositiveInteger),
        imported: requireField(key, 'imported', isBoolean),
        key: decodeBase64(requireField(key, 'key', isText), 'key'),
      });
    }
    secrets.keyring = createKeyring({
      name: requireField(entry, 'name', isText),
      node: requireField(document, 'node', isText),
      epoch: requireField(entry, 'epoch', isPositiveInteger),
      challenge: requireField(entry, 'challenge', isHex32),
      current: readOptionalField(entry, 'current', isPositiveInteger),
      keys,
    });
    return secrets.keyring;
  } finally {
    for (const { key } of keys) key.fill(0);
  }
}

function parseTls(document: JsonObject, secrets: SecretStore): NodeTls | undefined {
  const tls = readOptionalField(document, 'tls', isObject);
  if (tls === undefined) return undefined;
  const { node, peers } = tls;
  if (!isText(node) || typeof peers !== 'string') throw invalidField('tls');
  return secrets.attach({ peers }, 'node', node, { peers });
}

/** Decodes into dedicated memory: `Buffer.from` would put a small share into the pool that other buffers expose. */
function decodeBase64(text: string, field: string): Uint8Array {
  // Node's decoder skips invalid characters silently.
  if (text.length % 4 !== 0 || !/^[A-Za-z0-9+/]+={0,2}$/.test(text)) throw invalidField(field);
  const bytes = new Uint8Array(Buffer.byteLength(text, 'base64'));
  Buffer.from(bytes.buffer).write(text, 'base64');
  return bytes;
}

/** The secrets of one handover, reachable only through getters, so that loggers and object copies miss them. */
class SecretStore {
  readonly #values = new Map<object, Uint8Array | string>();
  keyring: Keyring | undefined;

  readonly wipe = (): void => {
    this.keyring?.wipe();
    for (const value of this.#values.values()) if (typeof value !== 'string') value.fill(0);
    this.#values.clear();
  };

  attach<Fields extends object, Key extends string, Value extends Uint8Array | string>(
    fields: Fields,
    key: Key,
    value: Value,
    printable: object,
  ): Fields & Record<Key, Value> {
    this.#values.set(fields, value);
    return Object.defineProperties(fields, {
      [key]: { get: () => this.#read(fields) },
      [inspect.custom]: { value: () => ({ ...fields, [key]: REDACTED }) },
      toJSON: { value: () => ({ ...printable, [key]: REDACTED }) },
    }) as Fields & Record<Key, Value>;
  }

  #read(owner: object): Uint8Array | string {
    const value = this.#values.get(owner);
    if (value !== undefined) return value;
    throw new NodeError(
      'handover-wiped',
      'the key shares from readHandover() were wiped',
      'Call wipe() only after the last use of the key shares and the TLS key.',
    );
  }
}

type JsonObject = Readonly<Record<string, unknown>>;

const isObject = (value: unknown): value is JsonObject =>
  typeof value === 'object' && value !== null && !Array.isArray(value);
const isObjectList = (value: unknown): value is JsonObject[] => Array.isArray(value) && value.every(isObject);
const isBoolean = (value: unknown): value is boolean => typeof value === 'boolean';
const isText = (value: unknown): value is string => typeof value === 'string' && value !== '';
const isPositiveInteger = (value: unknown): value is number => Number.isSafeInteger(value) && Number(value) > 0;
const isHex = (value: unknown): value is string => isText(value) && value.length % 2 === 0 && !/[^\da-f]/i.test(value);
const isHexList = (value: unknown): value is readonly string[] => Array.isArray(value) && value.every(isHex);
const isHex32 = (value: unknown): value is string => isHex(value) && value.length === 64;

function toIndex(value: unknown): bigint | undefined {
  const isDecimal = typeof value === 'string' && /^\d{1,78}$/.test(value);
  if (typeof value !== 'bigint' && !Number.isSafeInteger(value) && !isDecimal) return undefined;
  const index = BigInt(value as bigint | number | string);
  return index >= 0n && index <= MAX_INDEX ? index : undefined;
}

function requireIndex(value: unknown, key: string): bigint {
  const index = toIndex(value);
  if (index === undefined) throw invalidField(key);
  return index;
}

function requireField<T>(object: JsonObject, key: string, isValid: (value: unknown) => value is T): T {
  const value = object[key];
  if (!isValid(value)) throw invalidField(key);
  return value;
}

function readOptionalField<T>(object: JsonObject, key: string, isValid: (value: unknown) => value is T): T | undefined {
  return object[key] === undefined ? undefined : requireField(object, key, isValid);
}

function invalidField(key: string): NodeError {
  return invalidHandover(`"${key}" is missing or invalid`);
}

function invalidHandover(reason: string): NodeError {
  const hint = 'Run `quorate node boot` again, and pass its output to the program unchanged.';
  return new NodeError('handover-invalid', `the share document from quorate node boot is damaged: ${reason}`, hint);
}

function invalidShare(key: string, expected: string): NodeError {
  return new NodeError('share-invalid', `cannot write the share: "${key}" is invalid`, `Pass ${expected}.`);
}

function getSystemCode(error: unknown): string {
  return (error as NodeJS.ErrnoException).code ?? 'unknown error';
}
