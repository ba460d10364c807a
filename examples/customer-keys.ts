import { closeSync, openSync } from 'node:fs';
import type { DatabaseSync } from 'node:sqlite';
import { setImmediate } from 'node:timers/promises';
import type { Keyring, UsageReport } from 'quorate/node';
import type { FrostKey } from './frost.ts';

/* A node's database: one sealed record for each customer's key. A record is read only when it is needed. */

const SHARE_BYTES = 32;
const PAGE_ROWS = 1000;
const SAMPLES_PER_VERSION = 10;

interface Row {
  readonly keyId: string;
  readonly sealed: Uint8Array;
}

export class CustomerKeys {
  readonly #database: DatabaseSync;
  readonly #keyring: Keyring;

  constructor(file: string, keyring: Keyring) {
    closeSync(openSync(file, 'a', 0o600));
    this.#keyring = keyring;
    // Loaded here, because Node 22 prints a warning in every process that loads the module.
    const sqlite = process.getBuiltinModule('node:sqlite');
    this.#database = new sqlite.DatabaseSync(file);
    // Without secure_delete, a resealed record's old bytes would stay in the file.
    this.#database.exec(`
      PRAGMA secure_delete = ON;
      CREATE TABLE IF NOT EXISTS customers (keyId TEXT PRIMARY KEY, sealed BLOB NOT NULL) STRICT`);
  }

  has(keyId: string): boolean {
    return this.#find(keyId) !== undefined;
  }

  /** Never replaces a record, because its key may already own funds. */
  add(keyId: string, key: FrostKey): void {
    const sealed = sealKey(this.#keyring, keyId, key);
    this.#database.prepare('INSERT INTO customers VALUES (?, ?)').run(keyId, sealed);
  }

  /** Opens a customer's key for the duration of `work`. */
  async use<T>(keyId: string, work: (key: FrostKey) => T | Promise<T>): Promise<T> {
    const row = this.#find(keyId);
    if (row === undefined) throw new Error('this node has no key with that ID');
    const bytes = this.#keyring.open(keyId, row.sealed);
    try {
      return await work(decodeKey(bytes));
    } finally {
      bytes.fill(0);
    }
  }

  /**
   * Seals older records again with the current version. After an interruption, run it again.
   * @returns the number of changed records.
   */
  async reseal(): Promise<number> {
    const { current, getVersion, open, seal } = this.#keyring;
    const update = this.#database.prepare('UPDATE customers SET sealed = ? WHERE keyId = ?');
    let count = 0;
    for (const page of this.#readPages()) {
      const resealed = page
        .filter(({ sealed }) => getVersion(sealed) !== current)
        .map(({ keyId, sealed }) => {
          const bytes = open(keyId, sealed);
          try {
            return { keyId, sealed: seal(keyId, bytes) };
          } finally {
            bytes.fill(0);
          }
        });
      this.#database.exec('BEGIN');
      try {
        for (const { keyId, sealed } of resealed) update.run(sealed, keyId);
      } finally {
        // Old and new records are equally valid, so a partly written page can be kept.
        this.#database.exec('COMMIT');
      }
      count += resealed.length;
      // Lets the node sign between two pages.
      await setImmediate();
    }
    return count;
  }

  /** Returns the input of `quorate keyring destroy --usage`. */
  createUsageReport(): UsageReport {
    return this.#keyring.createUsageReport(this.#readSealed());
  }

  /** Returns the input of `quorate shares restore --trial --samples`: a few records of every version in use. */
  createSamples(): string {
    const counts = new Map<number, number>();
    const lines = [];
    for (const page of this.#readPages()) {
      for (const { keyId, sealed } of page) {
        const version = this.#keyring.getVersion(sealed);
        const count = (counts.get(version) ?? 0) + 1;
        counts.set(version, count);
        if (count > SAMPLES_PER_VERSION) continue;
        lines.push(JSON.stringify({ keyId, sealed: Buffer.from(sealed).toString('base64') }));
      }
    }
    return lines.join('\n');
  }

  close(): void {
    this.#database.close();
  }

  #find(keyId: string): Row | undefined {
    return this.#database.prepare('SELECT * FROM customers WHERE keyId = ?').get(keyId) as Row | undefined;
  }

  *#readSealed(): Generator<Uint8Array> {
    for (const page of this.#readPages()) for (const { sealed } of page) yield sealed;
  }

  *#readPages(): Generator<Row[]> {
    const select = this.#database.prepare('SELECT * FROM customers WHERE keyId > ? ORDER BY keyId LIMIT ?');
    let after: string | undefined = '';
    while (after !== undefined) {
      const page = select.all(after, PAGE_ROWS) as unknown as Row[];
      yield page;
      after = page.at(-1)?.keyId;
    }
  }
}

/** Seals the public data too, so that a user who can write to the database cannot change a customer's public key. */
export function sealKey(keyring: Keyring, keyId: string, { indexes, commitment, share }: FrostKey): Uint8Array {
  const numbers = Object.entries(indexes).map(([name, index]) => [name, Number(index)]);
  const bytes = Buffer.concat([share, Buffer.from(JSON.stringify([numbers, commitment]))]);
  try {
    return keyring.seal(keyId, bytes);
  } finally {
    bytes.fill(0);
  }
}

function decodeKey(bytes: Uint8Array): FrostKey {
  const text = new TextDecoder().decode(bytes.subarray(SHARE_BYTES));
  const [numbers, commitment] = JSON.parse(text) as [[string, number][], string[]];
  const indexes = Object.fromEntries(numbers.map(([name, index]) => [name, BigInt(index)]));
  return { indexes, commitment, share: bytes.subarray(0, SHARE_BYTES) };
}
