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
  encrypt(mechanism: Mechanism, key: Handle, plaintext: Uint8Array, outputBytes: number): Uint8Array;
  decrypt(mechanism: Mechanism, key: Handle, ciphertext: Uint8Array, outputBytes: number): Uint8Array;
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
  readonly #operations: CipherOperations;
  #strategies: readonly IvStrategy[] = IV_STRATEGIES;

  constructor(pkcs11js: Pkcs11js, operations: CipherOperations) {
    this.#pkcs11js = pkcs11js;
    this.#operations = operations;
  }

  /** See `Pkcs11Session.encryptGcm`. */
  encrypt(key: Handle, plaintext: Uint8Array, aad: Uint8Array): GcmCiphertext {
    let firstError: unknown;
    for (const strategy of this.#strategies) {
      try {
        const text = this.#encrypt(strategy, key, plaintext, aad);
        if (strategy !== this.#strategies[0])
          this.#strategies = [strategy, ...IV_STRATEGIES.filter((other) => other !== strategy)];
        return text;
      } catch (error) {
        firstError ??= error;
        // Other errors are unrelated to the IV.
        if (!isQuorateError(error, 'hsm-mechanism-missing') && !isQuorateError(error, 'hsm-failed')) break;
      }
    }
    throw firstError;
  }

  /** See `Pkcs11Session.decryptGcm`. */
  decrypt(key: Handle, { iv, ciphertext }: GcmCiphertext, aad: Uint8Array): Uint8Array {
    const mechanism = buildAesGcmMechanism(this.#pkcs11js, Buffer.from(iv), aad);
    return this.#operations.decrypt(mechanism, key, ciphertext, ciphertext.length);
  }

  #encrypt(strategy: IvStrategy, key: Handle, plaintext: Uint8Array, aad: Uint8Array): GcmCiphertext {
    const iv = Buffer.alloc(strategy === 'none' ? 0 : GCM_IV_BYTES);
    if (strategy === 'random') randomFillSync(iv);
    const length = plaintext.length + GCM_TAG_BYTES;
    const mechanism = buildAesGcmMechanism(this.#pkcs11js, iv, aad);
    const output = this.#operations.encrypt(mechanism, key, plaintext, length + MAX_APPENDED_IV_BYTES);
    const appended = output.length - length;
    if (appended !== 0 && (appended < GCM_IV_BYTES || appended > MAX_APPENDED_IV_BYTES)) {
      throw new QuorateError(
        'hsm-failed',
        `the HSM token returned ${output.length} bytes of AES-GCM ciphertext for ${plaintext.length} bytes of plaintext; expected ${length}`,
      );
    }
    // Read the IV only now: the HSM token may have overwritten it with its own.
    const usedIv = appended === 0 ? new Uint8Array(iv) : output.slice(length);
    // A zero IV would be reused by the next encryption, which breaks AES-GCM.
    if (usedIv.every((byte) => byte === 0)) {
      throw new QuorateError(
        'hsm-mechanism-missing',
        'the HSM token neither accepts an IV for AES-GCM nor returns one that it generated',
      );
    }
    return { iv: usedIv, ciphertext: output.slice(0, length) };
  }
}
