import { randomFillSync } from 'node:crypto';
import type { Handle, Mechanism } from 'pkcs11js';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import type { Pkcs11js } from './addon.ts';
import { buildAesGcmMechanism, GCM_IV_BYTES, GCM_TAG_BYTES } from './mechanisms.ts';

/** What AES-GCM made. */
export interface GcmCiphertext {
  /** As the token used it, which need not be the one that was given. */
  readonly iv: Uint8Array;
  /** The ciphertext and then the 16 bytes of the tag. */
  readonly ciphertext: Uint8Array;
}

/** C_EncryptInit with C_Encrypt, and C_DecryptInit with C_Decrypt. @param room bytes of the longest answer. */
interface Ciphering {
  encrypt(mechanism: Mechanism, key: Handle, plaintext: Uint8Array, room: number): Uint8Array;
  decrypt(mechanism: Mechanism, key: Handle, ciphertext: Uint8Array, room: number): Uint8Array;
}

/** What a token is given for an IV, in the order in which it is tried: those that insist on making it take zeros, or none. */
const IV_STRATEGIES = ['random', 'zeros', 'none'] as const;
type IvStrategy = (typeof IV_STRATEGIES)[number];

/** The longest IV that a token appends: 16 bytes, as Luna and ProtectServer do in FIPS mode. */
const MAX_APPENDED_IV_BYTES = 16;

/**
 * AES-GCM with one session. Tokens disagree about who makes the IV, and where it is told. How this one does it is found out
 * by trying, and remembered.
 */
export class Pkcs11GcmCipher {
  readonly #pkcs11js: Pkcs11js;
  readonly #ciphering: Ciphering;
  #order: readonly IvStrategy[] = IV_STRATEGIES;

  constructor(pkcs11js: Pkcs11js, ciphering: Ciphering) {
    this.#pkcs11js = pkcs11js;
    this.#ciphering = ciphering;
  }

  /** See `Session.encryptGcm`. */
  encrypt(key: Handle, plaintext: Uint8Array, aad: Uint8Array): GcmCiphertext {
    let first: unknown;
    for (const given of this.#order) {
      try {
        const text = this.#encrypt(given, key, plaintext, aad);
        if (given !== this.#order[0]) this.#order = [given, ...IV_STRATEGIES.filter((other) => other !== given)];
        return text;
      } catch (error) {
        first ??= error;
        // Anything else has nothing to do with the IV.
        if (!isQuorateError(error, 'hsm-mechanism-missing') && !isQuorateError(error, 'hsm-failed')) break;
      }
    }
    throw first;
  }

  /** See `Session.decryptGcm`. */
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
    // Read only now: the token may have written its own over the one given.
    const used = appended === 0 ? new Uint8Array(iv) : made.slice(length);
    // Zeros would be the IV of the next encryption too, which gives away what AES-GCM hides.
    if (used.every((byte) => byte === 0)) {
      throw new QuorateError(
        'hsm-mechanism-missing',
        'the HSM token neither accepts an IV for AES-GCM nor returns one that it generated',
      );
    }
    return { iv: used, ciphertext: made.slice(0, length) };
  }
}
