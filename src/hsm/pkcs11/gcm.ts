import { randomFillSync } from 'node:crypto';
import type { Handle, Mechanism } from 'pkcs11js';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import type { Pkcs11js } from './addon.ts';
import { buildAesGcmMechanism, GCM_IV_BYTES, GCM_TAG_BYTES } from './mechanisms.ts';

/** The result of an AES-GCM encryption. */
export interface GcmCiphertext {
  /** The IV that the HSM token used, which may differ from the one supplied. */
  readonly iv: Uint8Array;
  /** The ciphertext, followed by the 16-byte tag. */
  readonly ciphertext: Uint8Array;
}

/**
 * C_EncryptInit with C_Encrypt, and C_DecryptInit with C_Decrypt. The last parameter is the output buffer's size in
 * bytes.
 */
interface CipherOperations {
  encrypt(mechanism: Mechanism, key: Handle, plaintext: Uint8Array, room: number): Uint8Array;
  decrypt(mechanism: Mechanism, key: Handle, ciphertext: Uint8Array, room: number): Uint8Array;
}

/**
 * The kinds of IV to pass, in the order they are tried. HSM tokens that generate their own IV require zeros, or none.
 */
const IV_STRATEGIES = ['random', 'zeros', 'none'] as const;
type IvStrategy = (typeof IV_STRATEGIES)[number];

/** The longest IV that a token appends: 16 bytes, as Luna and ProtectServer do in FIPS mode. */
const MAX_APPENDED_IV_BYTES = 16;

/**
 * AES-GCM on one session. HSM tokens differ in whether they generate the IV and where they return it. The working
 * strategy is found by trial and remembered.
 */
export class Pkcs11GcmCipher {
  readonly #pkcs11js: Pkcs11js;
  readonly #ciphering: CipherOperations;
  #order: readonly IvStrategy[] = IV_STRATEGIES;

  constructor(pkcs11js: Pkcs11js, ciphering: CipherOperations) {
    this.#pkcs11js = pkcs11js;
    this.#ciphering = ciphering;
  }

  /** See `Pkcs11Session.encryptGcm`. */
  encrypt(key: Handle, plaintext: Uint8Array, aad: Uint8Array): GcmCiphertext {
    let first: unknown;
    for (const given of this.#order) {
      try {
        const text = this.#encrypt(given, key, plaintext, aad);
        if (given !== this.#order[0]) this.#order = [given, ...IV_STRATEGIES.filter((other) => other !== given)];
        return text;
      } catch (error) {
        first ??= error;
        // Other errors are unrelated to the IV.
        if (!isQuorateError(error, 'hsm-mechanism-missing') && !isQuorateError(error, 'hsm-failed')) break;
      }
    }
    throw first;
  }

  /** See `Pkcs11Session.decryptGcm`. */
  decrypt(key: Handle, { iv, ciphertext }: GcmCiphertext, aad: Uint8Array): Uint8Array {
    const mechanism = buildAesGcmMechanism(this.#pkcs11js, Buffer.from(iv), aad);
    return this.#ciphering.decrypt(mechanism, key, ciphertext, ciphertext.length);
  }

  #encrypt(given: IvStrategy, key: Handle, plaintext: Uint8Array, aad: Uint8Array): GcmCiphertext {
    const iv = Buffer.alloc(given === 'none' ? 0 : GCM_IV_BYTES);
    if (given === 'random') randomFillSync(iv);
    const length = plaintext.length + GCM_TAG_BYTES;
    const mechanism = buildAesGcmMechanism(this.#pkcs11js, iv, aad);
    const made = this.#ciphering.encrypt(mechanism, key, plaintext, length + MAX_APPENDED_IV_BYTES);
    const appended = made.length - length;
    if (appended !== 0 && (appended < GCM_IV_BYTES || appended > MAX_APPENDED_IV_BYTES)) {
      throw new QuorateError(
        'hsm-failed',
        `the HSM token returned ${made.length} bytes of AES-GCM ciphertext for ${plaintext.length} bytes of plaintext; expected ${length}`,
      );
    }
    // Read the IV only now: the HSM token may have overwritten it with its own.
    const used = appended === 0 ? new Uint8Array(iv) : made.slice(length);
    // A zero IV would be reused by the next encryption, which breaks AES-GCM.
    if (used.every((byte) => byte === 0)) {
      throw new QuorateError(
        'hsm-mechanism-missing',
        'the HSM token neither accepts an IV for AES-GCM nor returns one that it generated',
      );
    }
    return { iv: used, ciphertext: made.slice(0, length) };
  }
}
