import type { HsmKeyReference } from './envelope.ts';
import type { PluginLogger } from './log.ts';
import type { SealHealth } from './process-title.ts';

/**
 * Logs each change of a seal's health once: which HSM tokens do not respond and why, and whether the seal is
 * *degraded*. It is degraded if the stored keys were last encrypted by fewer than all tokens, or by tokens that have
 * since been replaced, so that it tolerates fewer losses than configured. The server re-encrypts them at its next
 * unseal.
 */
export class SealHealthMonitor {
  readonly holders = new ShareHolderTracker();
  readonly #names: readonly string[];
  readonly #log: PluginLogger;
  readonly #onChange: (state: SealHealth) => void;
  readonly #unreachableTokens = new Map<string, string>();
  /** The last decryption error of each HSM token. */
  readonly #decryptionErrors = new Map<string, string>();
  /** The HSM tokens that hold no share of a stored key. */
  #missing: readonly string[] = [];

  /**
   * @param names the names of all HSM tokens.
   * @param onChange called with the state at the start and on each change.
   */
  constructor(names: readonly string[], log: PluginLogger, onChange: (state: SealHealth) => void) {
    this.#names = names;
    this.#log = log;
    this.#onChange = onChange;
    this.#publish();
  }

  answered(name: string): void {
    if (!this.#unreachableTokens.delete(name)) return;
    this.#log('info', `HSM token ${name} is available again`);
    this.#publish();
  }

  /** @param failureId identifies a failure whose `reason` varies, so that it is logged only once. */
  failed(name: string, reason: string, failureId = reason): void {
    if (this.#unreachableTokens.get(name) === failureId) return;
    this.#unreachableTokens.set(name, failureId);
    this.#log('warn', `HSM token ${name} is unavailable: ${reason}`);
    this.#publish();
  }

  /** Records that an HSM token responded but cannot decrypt its share. */
  refused(name: string, reason: string): void {
    this.answered(name);
    if (this.#decryptionErrors.get(name) === reason) return;
    this.#decryptionErrors.set(name, reason);
    this.#log('warn', `HSM token ${name} cannot decrypt: ${reason}`);
  }

  /**
   * Records the key that an HSM token has used.
   * @returns whether the key has changed.
   */
  used(name: string, key: HsmKeyReference): boolean {
    if (!this.holders.uses(name, key)) return false;
    this.#updateMissing();
    return true;
  }

  /**
   * Records an encryption.
   * @param kind the stored key that was encrypted; undefined for data that is not stored.
   * @param participants the HSM tokens that took part, with their keys.
   * @param reasons why the other tokens did not.
   */
  encrypted(kind: StoredKind | undefined, participants: HsmKeysByTokenName, reasons: string): void {
    if (kind !== undefined) this.holders.encrypted(kind, participants);
    if (participants.size < this.#names.length) {
      this.#log('warn', `degraded: encrypted with ${participants.size} of ${this.#names.length} tokens (${reasons})`);
      this.#updateMissing(false);
      return;
    }
    this.#updateMissing();
    if (kind === undefined && this.#missing.length > 0) {
      this.#log(
        'warn',
        `degraded: all HSM tokens are available, but the server's stored keys were encrypted without ${this.#describeMissing()}. To re-encrypt the keys, restart the servers one at a time`,
      );
    }
  }

  /**
   * Records the decryption of a stored key.
   * @param participants the configured HSM tokens that took part in its encryption.
   * @returns a function to call once every token has been asked for its share, with whether each one decrypted it.
   */
  decrypted(kind: StoredKind, participants: HsmKeysByTokenName): (opened: ReadonlyMap<string, boolean>) => void {
    const results = this.holders.decrypted(kind, participants);
    return (opened) => {
      for (const [name, didDecrypt] of opened) results.set(name, didDecrypt);
      this.#updateMissing();
    };
  }

  /**
   * Recomputes the missing HSM tokens.
   * @param warns whether to warn about newly missing ones.
   */
  #updateMissing(warns = true): void {
    const before = this.#missing;
    this.#missing = this.#names.filter((name) => this.holders.lacks(name));
    if (this.#missing.join() === before.join()) return;
    if (this.#missing.length === 0) {
      this.#log('info', "no longer degraded: every HSM token holds a share of the server's stored keys");
    } else if (warns && this.#missing.some((name) => !before.includes(name))) {
      this.#log(
        'warn',
        `degraded: the server's stored keys were encrypted without ${this.#describeMissing()}; the next unseal re-encrypts them`,
      );
    }
    this.#publish();
  }

  #describeMissing(): string {
    return this.#missing
      .map((name) => (this.holders.isNamed(name) ? `${name} (the token or its key was replaced)` : name))
      .join(', ');
  }

  #publish(): void {
    this.#onChange({ missing: this.#missing, unreachable: [...this.#unreachableTokens.keys()] });
  }
}

/** HSM keys, indexed by the name of their token. */
export type HsmKeysByTokenName = ReadonlyMap<string, HsmKeyReference>;

interface StoredKeyRecord {
  /** The HSM keys that took part in the encryption. */
  readonly keys: HsmKeysByTokenName;
  /** Whether each HSM token decrypted its share, for those that gave a conclusive response. */
  readonly opened: Map<string, boolean>;
}

/**
 * Tracks which HSM tokens hold a share of the server's stored keys, as observed by this process. Configured names are
 * not enough: a replacement HSM token or key may have the same name.
 */
class ShareHolderTracker {
  /** The key that each HSM token used in its last response. */
  readonly #currentKeys = new Map<string, HsmKeyReference>();
  readonly #storedKeys = new Map<StoredKind, StoredKeyRecord>();

  /**
   * Records the key that an HSM token has just used.
   * @returns whether the key has changed.
   */
  uses(name: string, key: HsmKeyReference): boolean {
    const before = this.#currentKeys.get(name);
    if (before !== undefined && isSameKey(before, key)) return false;
    this.#currentKeys.set(name, key);
    // Decryption results of the previous key do not apply to the new one.
    if (before !== undefined) for (const { opened } of this.#storedKeys.values()) opened.delete(name);
    return true;
  }

  /** Records the HSM keys with which a stored key has just been encrypted. */
  encrypted(kind: StoredKind, keys: HsmKeysByTokenName): void {
    this.#storedKeys.set(kind, { keys, opened: new Map() });
  }

  /**
   * Records the HSM keys with which a decrypted stored key had been encrypted.
   * @returns the map in which to record whether each HSM token decrypted its share.
   */
  decrypted(kind: StoredKind, keys: HsmKeysByTokenName): Map<string, boolean> {
    const before = this.#storedKeys.get(kind);
    // If the HSM keys are the same, keep the earlier results until the tokens respond again.
    const opened = new Map(before !== undefined && areSameKeys(before.keys, keys) ? before.opened : []);
    this.#storedKeys.set(kind, { keys, opened });
    return opened;
  }

  /**
   * Returns the key that an HSM token last used or, before its first response, the one named in the stored keys. This
   * prevents a re-encryption without a token that is merely unavailable.
   */
  keyOf(name: string): HsmKeyReference | undefined {
    return (
      this.#currentKeys.get(name) ?? [...this.#storedKeys.values()].map(({ keys }) => keys.get(name)).find(Boolean)
    );
  }

  /** Reports whether an HSM token has failed to decrypt its share of a stored key. */
  isRefuted(name: string): boolean {
    return [...this.#storedKeys.values()].some(({ opened }) => opened.get(name) === false);
  }

  /**
   * Reports whether an HSM token has no usable share of some stored key: it took no part, or it or its key was
   * replaced.
   */
  lacks(name: string): boolean {
    const currentKey = this.#currentKeys.get(name);
    return [...this.#storedKeys.values()].some(({ keys, opened }) => {
      const key = keys.get(name);
      return key === undefined || !(opened.get(name) ?? (currentKey === undefined || isSameKey(currentKey, key)));
    });
  }

  /** Reports whether a stored key has a share under the HSM token's name. */
  isNamed(name: string): boolean {
    return [...this.#storedKeys.values()].some(({ keys }) => keys.has(name));
  }
}

function areSameKeys(some: HsmKeysByTokenName, others: HsmKeysByTokenName): boolean {
  return (
    some.size === others.size &&
    [...some].every(([name, key]) => {
      const other = others.get(name);
      return other !== undefined && isSameKey(key, other);
    })
  );
}

function isSameKey(one: HsmKeyReference, other: HsmKeyReference): boolean {
  return (
    one.serial === other.serial && one.id === other.id && one.key === other.key && one.mechanism === other.mechanism
  );
}

/** The two keys that the server stores separately, and re-encrypts by itself. */
type StoredKind = 'root key' | 'recovery key';

/** Prefixes of the plaintexts with which health checks and `bao operator diagnose` test the seal. */
const PROBE_PREFIXES = ['Heartbeat ', 'diagnose-'].map((text) => Buffer.from(text));
/** The sizes of the challenge that a joining peer must decrypt: 24 random bytes, or 16 with earlier servers. */
const CHALLENGE_BYTES = [16, 24];
const SHA256_DIGITS = 64;

/**
 * Identifies the stored key in a plaintext from OpenBao 2.7.2. Returns undefined for data that the server does not
 * store or never re-encrypts, such as snapshot checksums. Unrecognised data counts as the recovery key. The bytes are
 * never converted to a string, which could not be wiped.
 */
export function detectStoredKeyType(plaintext: Uint8Array): StoredKind | undefined {
  const { length } = plaintext;
  // The root key is in a JSON list of base64 strings: ["...
  if (plaintext[0] === 0x5b && plaintext[1] === 0x22) return 'root key';
  if (length === 1 || CHALLENGE_BYTES.includes(length)) return undefined;
  if (PROBE_PREFIXES.some((probe) => probe.equals(plaintext.subarray(0, probe.length)))) return undefined;
  // Checksums in sha256sum's format: the digits, two spaces, the name.
  if (length > SHA256_DIGITS && plaintext[SHA256_DIGITS] === 0x20 && plaintext[SHA256_DIGITS + 1] === 0x20) {
    return undefined;
  }
  return 'recovery key';
}
