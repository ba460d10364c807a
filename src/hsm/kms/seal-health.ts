import type { HsmKeyReference } from './envelope.ts';
import type { PluginLogger } from './log.ts';
import type { SealHealth } from './process-title.ts';

/**
 * Tells the server's log what the administrator has to know, once per change: which tokens do not answer and why, and
 * that the seal is *degraded*: what the server stored last was encrypted by fewer than all tokens, or by other ones than
 * bear their names now, so that fewer losses make it unreadable than the configuration promises. The server encrypts it
 * again at its next unseal.
 */
export class SealHealthMonitor {
  readonly holders = new ShareHolderTracker();
  readonly #names: readonly string[];
  readonly #log: PluginLogger;
  readonly #tell: (state: SealHealth) => void;
  readonly #away = new Map<string, string>();
  /** Why tokens did not decrypt, when they were last asked. */
  readonly #refused = new Map<string, string>();
  /** The tokens that hold no share of what is stored. */
  #missing: readonly string[] = [];

  /** @param names of all tokens. @param tell is told the state at each change, and at the start. */
  constructor(names: readonly string[], log: PluginLogger, tell: (state: SealHealth) => void) {
    this.#names = names;
    this.#log = log;
    this.#tell = tell;
    this.#changed();
  }

  answered(name: string): void {
    if (!this.#away.delete(name)) return;
    this.#log('info', `token ${name} responds again`);
    this.#changed();
  }

  failed(name: string, why: string): void {
    // Seconds that count up are no news.
    const gist = why.replace(/\d+ s$/, '');
    if (this.#away.get(name) === gist) return;
    this.#away.set(name, gist);
    this.#log('warn', `token ${name} does not respond: ${why}`);
    this.#changed();
  }

  /** A token has answered, but cannot decrypt its share. */
  refused(name: string, why: string): void {
    this.answered(name);
    if (this.#refused.get(name) === why) return;
    this.#refused.set(name, why);
    this.#log('warn', `token ${name} cannot decrypt: ${why}`);
  }

  /** A token has used its key. @returns whether that is another one than before. */
  used(name: string, key: HsmKeyReference): boolean {
    if (!this.holders.uses(name, key)) return false;
    this.#look();
    return true;
  }

  /**
   * @param kind what was encrypted; nothing that is stored, where undefined.
   * @param took the tokens that took part, and with which keys. @param reasons why the others did not.
   */
  encrypted(kind: StoredKind | undefined, took: HsmKeysByTokenName, reasons: string): void {
    if (kind !== undefined) this.holders.encrypted(kind, took);
    if (took.size < this.#names.length) {
      this.#log('warn', `degraded: encrypted with ${took.size} of ${this.#names.length} tokens (${reasons})`);
      this.#look(false);
      return;
    }
    this.#look();
    if (kind === undefined && this.#missing.length > 0) {
      this.#log(
        'warn',
        `degraded: all tokens respond, but what the server stored was encrypted without ${this.#missingNow()}. It is encrypted again at the next unseal: restart the server, one peer at a time`,
      );
    }
  }

  /**
   * Something that is stored was decrypted.
   * @param took the tokens that took part in its encryption, as far as they are configured.
   * @returns what is to be called when each token has been asked for its share, with those that decrypted it (true), and
   *   those that did not (false).
   */
  decrypted(kind: StoredKind, took: HsmKeysByTokenName): (opened: ReadonlyMap<string, boolean>) => void {
    const known = this.holders.decrypted(kind, took);
    return (opened) => {
      for (const [name, whether] of opened) known.set(name, whether);
      this.#look();
    };
  }

  /** Notices which tokens are missing. @param warns whether of those that were not. */
  #look(warns = true): void {
    const before = this.#missing;
    this.#missing = this.#names.filter((name) => this.holders.lacks(name));
    if (this.#missing.join() === before.join()) return;
    if (this.#missing.length === 0) {
      this.#log('info', 'no longer degraded: all tokens hold a share of what the server has stored');
    } else if (warns && this.#missing.some((name) => !before.includes(name))) {
      this.#log(
        'warn',
        `degraded: what the server stored was encrypted without ${this.#missingNow()}; it is encrypted again at the next unseal`,
      );
    }
    this.#changed();
  }

  #missingNow(): string {
    return this.#missing
      .map((name) => (this.holders.isNamed(name) ? `${name} (which is now another token, or has another key)` : name))
      .join(', ');
  }

  #changed(): void {
    this.#tell({ missing: this.#missing, away: [...this.#away.keys()] });
  }
}

/** By the names of the tokens. */
export type HsmKeysByTokenName = ReadonlyMap<string, HsmKeyReference>;

interface StoredKeyRecord {
  /** The keys that took part. */
  readonly keys: HsmKeysByTokenName;
  /** Whether a token has decrypted its share, where it was asked and could tell. */
  readonly opened: Map<string, boolean>;
}

/**
 * Which tokens hold a share of what the server has stored, as far as this process has seen. A name of the configuration
 * is not enough for that: another token may bear it, as when an HSM was replaced, and another key the key's.
 */
class ShareHolderTracker {
  /** The key that each token used when it last answered. */
  readonly #present = new Map<string, HsmKeyReference>();
  readonly #kept = new Map<StoredKind, StoredKeyRecord>();

  /** Notes the key that a token has just used. @returns whether it is another one than before. */
  uses(name: string, key: HsmKeyReference): boolean {
    const before = this.#present.get(name);
    if (before !== undefined && isSame(before, key)) return false;
    this.#present.set(name, key);
    // What the one before could decrypt says nothing about this one.
    if (before !== undefined) for (const { opened } of this.#kept.values()) opened.delete(name);
    return true;
  }

  /** Notes by which keys something was encrypted that the server stores. */
  encrypted(kind: StoredKind, keys: HsmKeysByTokenName): void {
    this.#kept.set(kind, { keys, opened: new Map() });
  }

  /**
   * Notes by which keys something had been encrypted that the server has stored.
   * @returns where to note which tokens have decrypted their shares.
   */
  decrypted(kind: StoredKind, keys: HsmKeysByTokenName): Map<string, boolean> {
    const before = this.#kept.get(kind);
    // Until the tokens have answered again, they are taken to do as they did with the same.
    const opened = new Map(before !== undefined && areSame(before.keys, keys) ? before.opened : []);
    this.#kept.set(kind, { keys, opened });
    return opened;
  }

  /**
   * The key that a token has: the one that it used, and before it has answered the one that took part in what is stored.
   * So nothing is re-encrypted without a token only because that is away.
   */
  keyOf(name: string): HsmKeyReference | undefined {
    return this.#present.get(name) ?? [...this.#kept.values()].map(({ keys }) => keys.get(name)).find(Boolean);
  }

  /** Whether a token was seen not to decrypt its share of something that is stored. */
  isRefuted(name: string): boolean {
    return [...this.#kept.values()].some(({ opened }) => opened.get(name) === false);
  }

  /** Whether a token took no part in something that is stored, or is another one now, or has another key. */
  lacks(name: string): boolean {
    const present = this.#present.get(name);
    return [...this.#kept.values()].some(({ keys, opened }) => {
      const key = keys.get(name);
      return key === undefined || !(opened.get(name) ?? (present === undefined || isSame(present, key)));
    });
  }

  /** Whether something that is stored has a share under the token's name. */
  isNamed(name: string): boolean {
    return [...this.#kept.values()].some(({ keys }) => keys.has(name));
  }
}

function areSame(some: HsmKeysByTokenName, others: HsmKeysByTokenName): boolean {
  return (
    some.size === others.size &&
    [...some].every(([name, key]) => {
      const other = others.get(name);
      return other !== undefined && isSame(key, other);
    })
  );
}

function isSame(one: HsmKeyReference, other: HsmKeyReference): boolean {
  return (
    one.serial === other.serial && one.id === other.id && one.key === other.key && one.mechanism === other.mechanism
  );
}

/** What the server keeps, each in a place of its own, and re-encrypts by itself: its root key and its recovery key. */
type StoredKind = 'root key' | 'recovery key';

/** What the server encrypts to see whether the seal works, in its health checks and by `bao operator diagnose`. */
const PROBES = ['Heartbeat ', 'diagnose-'].map((text) => Buffer.from(text));
/** What a peer that joins has to decrypt to be let in: 24 random bytes, 16 with earlier servers. */
const CHALLENGE_BYTES = [16, 24];
const SHA256_DIGITS = 64;

/**
 * What OpenBao 2.7.2 does with a plaintext that it has encrypted; undefined for all that it does not keep, or never
 * re-encrypts, such as the checksums in a snapshot. What nobody knows is taken for something that it keeps. No text is
 * made of the bytes, which could not be wiped.
 */
export function detectStoredKeyType(plaintext: Uint8Array): StoredKind | undefined {
  const { length } = plaintext;
  // The root key is in a list of base64: ["...
  if (plaintext[0] === 0x5b && plaintext[1] === 0x22) return 'root key';
  if (length === 1 || CHALLENGE_BYTES.includes(length)) return undefined;
  if (PROBES.some((probe) => probe.equals(plaintext.subarray(0, probe.length)))) return undefined;
  // As sha256sum writes them: the digits, two blanks, the name.
  if (length > SHA256_DIGITS && plaintext[SHA256_DIGITS] === 0x20 && plaintext[SHA256_DIGITS + 1] === 0x20) {
    return undefined;
  }
  return 'recovery key';
}
