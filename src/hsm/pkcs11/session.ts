import type { Handle, KeyPair, Mechanism, PKCS11 } from 'pkcs11js';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import type { Secret } from '../../core/secret.ts';
import type { Pkcs11js } from './addon.ts';
import { deriveP256SharedSecret, readP256Point, signP256 } from './elliptic-curve.ts';
import { readPkcs11ReturnValue, callPkcs11, toPkcs11Error } from './errors.ts';
import { Pkcs11GcmCipher, type GcmCiphertext } from './gcm.ts';
import { RSA_PUBLIC_EXPONENT, generateAes, generateP256, generateRsa, type HsmKeySpec } from './generate-keys.ts';
import {
  describeKey,
  findKeys,
  findPkcs11Objects,
  type Pkcs11KeyInfo,
  type Pkcs11KeyQuery,
  readAttribute,
  type UnreadableAttributeReason,
} from './keys.ts';
import { encryptOaep, type OaepHash, buildRsaOaepMechanism, createRsaPublicKey, toBufferView } from './mechanisms.ts';

export interface Pkcs11SessionOptions {
  /** A session that may make and destroy objects. */
  readonly write?: boolean;
}

const NO_BYTES = new Uint8Array();
const SERIAL = 0x4;
const READ_WRITE = 0x2;
const USER = 1;

/**
 * A session with a token, opened by `Pkcs11Library.openSession` and closed by its opener. One operation at a time.
 * Every method throws QuorateError as `toPkcs11Error` describes, so `hsm-session-lost` when the session has ended.
 */
export class Pkcs11Session {
  readonly #pkcs11js: Pkcs11js;
  readonly #module: PKCS11;
  readonly #gcm: Pkcs11GcmCipher;
  readonly #open: () => Handle;
  #session: Handle | undefined;

  private constructor(pkcs11js: Pkcs11js, module: PKCS11, open: () => Handle) {
    this.#pkcs11js = pkcs11js;
    this.#gcm = new Pkcs11GcmCipher(pkcs11js, {
      encrypt: (...call) => this.#encrypt(...call),
      decrypt: (...call) => this.#decrypt(...call),
    });
    this.#module = module;
    this.#open = open;
    this.#session = open();
  }

  /** Use `Pkcs11Library.openSession`. */
  static open(
    pkcs11js: Pkcs11js,
    module: PKCS11,
    slot: Handle,
    { write = false }: Pkcs11SessionOptions,
  ): Pkcs11Session {
    const open = (flags: number): Handle => callPkcs11('C_OpenSession', () => module.C_OpenSession(slot, flags));
    return new Pkcs11Session(pkcs11js, module, () => {
      if (write) return open(SERIAL | READ_WRITE);
      try {
        return open(SERIAL);
      } catch (error) {
        // AWS CloudHSM (client 5) has no sessions that only read.
        if (!isQuorateError(error, 'hsm-failed')) throw error;
        return open(SERIAL | READ_WRITE);
      }
    });
  }

  get #handle(): Handle {
    if (this.#session === undefined) throw new QuorateError('bug', 'a session was used after it had been closed');
    return this.#session;
  }

  /**
   * Logs the user in, once and for all sessions of this process with the token; nothing is tried twice. Where somebody
   * in this process is logged in already, the token does not look at the PIN and this returns 'already'.
   *
   * The PIN becomes a JavaScript string here, as pkcs11js takes nothing else; that copy cannot be wiped.
   * @throws QuorateError `pin-wrong`, `pin-locked`, `pin-unusable`, `pin-unclear`: do not try the same PIN again.
   */
  login(pin: Secret): 'now' | 'already' {
    const session = this.#handle;
    try {
      this.#module.C_Login(session, USER, pin.exposeText());
      return 'now';
    } catch (error) {
      if (readPkcs11ReturnValue(error)?.name === 'CKR_USER_ALREADY_LOGGED_IN') return 'already';
      throw toPkcs11Error('C_Login', error);
    }
  }

  /** Keys in the token's order. Secret and private ones show only after a login. */
  findKeys(query: Pkcs11KeyQuery = {}): Pkcs11KeyInfo[] {
    return findKeys(this.#pkcs11js, this.#module, this.#handle, query).map((key) =>
      describeKey(this.#pkcs11js, this.#module, this.#handle, key),
    );
  }

  /** The handles of what `findKeys` would read whole: for tokens that hold many keys. */
  findHandles(query: Pkcs11KeyQuery = {}): Handle[] {
    return findKeys(this.#pkcs11js, this.#module, this.#handle, query);
  }

  /** How many objects of any kind this session sees; before a login only the public ones. */
  countObjects(): number {
    return findPkcs11Objects(this.#module, this.#handle, []).length;
  }

  describeKey(key: Pick<Pkcs11KeyInfo, 'handle'>): Pkcs11KeyInfo {
    return describeKey(this.#pkcs11js, this.#module, this.#handle, key.handle);
  }

  /**
   * Asks for the value of a secret key (CKA_VALUE) or the private exponent of an RSA key: what must never be had.
   * A value that is handed out is wiped at once; only that it was is told.
   */
  tryToReadValue(key: Pick<Pkcs11KeyInfo, 'handle' | 'class'>): UnreadableAttributeReason | 'readable' {
    const { CKA_VALUE, CKA_PRIVATE_EXPONENT } = this.#pkcs11js;
    const type = key.class === 'private' ? CKA_PRIVATE_EXPONENT : CKA_VALUE;
    const value = readAttribute(this.#module, this.#handle, key.handle, type);
    if (typeof value === 'string') return value;
    value.fill(0);
    return value.length === 0 ? 'absent' : 'readable';
  }

  /** The modulus of an RSA key, big-endian; undefined for other keys. Equal on both keys of a pair. */
  modulus(key: Pick<Pkcs11KeyInfo, 'handle'>): Uint8Array | undefined {
    return this.#number(key, this.#pkcs11js.CKA_MODULUS);
  }

  /** The public exponent of an RSA key, big-endian; undefined for other keys, and for private ones that do not tell. */
  publicExponent(key: Pick<Pkcs11KeyInfo, 'handle'>): Uint8Array | undefined {
    return this.#number(key, this.#pkcs11js.CKA_PUBLIC_EXPONENT);
  }

  #number({ handle }: Pick<Pkcs11KeyInfo, 'handle'>, type: number): Uint8Array | undefined {
    const value = readAttribute(this.#module, this.#handle, handle, type);
    return typeof value === 'string' || value.length === 0 ? undefined : value;
  }

  /**
   * An AES key that stays on the token (sensitive, never extractable, private) and can encrypt and decrypt, nothing
   * else. Needs a session with `write` and a login. It does not look whether the label or id is taken.
   */
  generateAes(key: HsmKeySpec): Pkcs11KeyInfo {
    return this.describeKey({ handle: generateAes(this.#pkcs11js, this.#module, this.#handle, key) });
  }

  /** An RSA pair on the token: the public key only encrypts, the private one (as `generateAes`) only decrypts. */
  generateRsa(key: HsmKeySpec): { readonly public: Pkcs11KeyInfo; readonly private: Pkcs11KeyInfo } {
    return this.#pair(generateRsa(this.#pkcs11js, this.#module, this.#handle, key));
  }

  /** A pair on the curve P-256: the private key (as `generateAes`) only signs, or only agrees on secrets (ECDH). */
  generateP256(
    key: Omit<HsmKeySpec, 'bits'>,
    use: 'sign' | 'derive',
  ): { readonly public: Pkcs11KeyInfo; readonly private: Pkcs11KeyInfo } {
    return this.#pair(generateP256(this.#pkcs11js, this.#module, this.#handle, key, use));
  }

  #pair({ publicKey, privateKey }: KeyPair): { readonly public: Pkcs11KeyInfo; readonly private: Pkcs11KeyInfo } {
    return { public: this.describeKey({ handle: publicKey }), private: this.describeKey({ handle: privateKey }) };
  }

  /** The point of a public key on P-256, 65 bytes uncompressed; undefined for other keys. */
  pointP256(key: Pick<Pkcs11KeyInfo, 'handle'>): Uint8Array | undefined {
    return readP256Point(this.#pkcs11js, this.#module, this.#handle, key.handle);
  }

  /** ECDSA with a private key on P-256. @param digest SHA-256, 32 bytes. @returns r and s, 64 bytes. */
  signP256(key: Pick<Pkcs11KeyInfo, 'handle'>, digest: Uint8Array): Uint8Array {
    return signP256(this.#pkcs11js, this.#module, this.#handle, key.handle, digest);
  }

  /**
   * ECDH with a private key on P-256. @param point of the other side, 65 bytes uncompressed.
   * @returns the x-coordinate of what both have in common, 32 bytes, which the caller wipes.
   */
  deriveP256(key: Pick<Pkcs11KeyInfo, 'handle'>, point: Uint8Array): Uint8Array {
    return deriveP256SharedSecret(this.#pkcs11js, this.#module, this.#handle, key.handle, point);
  }

  destroyKey(key: Pick<Pkcs11KeyInfo, 'handle'>): void {
    callPkcs11('C_DestroyObject', () => {
      this.#module.C_DestroyObject(this.#handle, key.handle);
    });
  }

  /**
   * AES-GCM with a fresh random IV of 96 bits, or the one that the token makes itself, as some do in FIPS mode: use the IV
   * that is returned. @param plaintext 1 byte or more; the caller's to wipe.
   * @throws QuorateError also `hsm-failed` when what came back is not as long as AES-GCM makes it.
   */
  encryptGcm(key: Pick<Pkcs11KeyInfo, 'handle'>, plaintext: Uint8Array, aad: Uint8Array = NO_BYTES): GcmCiphertext {
    return this.#gcm.encrypt(key.handle, plaintext, aad);
  }

  /**
   * Undoes `encryptGcm`; the caller wipes the result.
   * @throws QuorateError `hsm-decryption-failed` when text, IV, additional data or key are not those of the encryption.
   */
  decryptGcm(key: Pick<Pkcs11KeyInfo, 'handle'>, text: GcmCiphertext, aad: Uint8Array = NO_BYTES): Uint8Array {
    return this.#gcm.decrypt(key.handle, text, aad);
  }

  /**
   * RSA-OAEP with a public key of the token, or what a private one tells of it. Not by the token, unless told so: many only decrypt.
   * @param plaintext 1 byte or more, at most the modulus's bytes - 2 * hash - 2.
   */
  encryptOaep(key: Pkcs11KeyInfo, plaintext: Uint8Array, hash: OaepHash, { onToken = false } = {}): Uint8Array {
    if (onToken)
      return this.#encrypt(buildRsaOaepMechanism(this.#pkcs11js, hash), key.handle, plaintext, (key.bits ?? 8192) / 8);
    const modulus = this.modulus(key);
    if (modulus === undefined)
      throw new QuorateError('hsm-key-unfit', "the HSM token does not return the RSA key's modulus");
    return encryptOaep(createRsaPublicKey(modulus, this.publicExponent(key) ?? RSA_PUBLIC_EXPONENT), plaintext, hash);
  }

  /** Undoes `encryptOaep` with the private key; the caller wipes the result. @throws as `decryptGcm`. */
  decryptOaep(key: Pkcs11KeyInfo, ciphertext: Uint8Array, hash: OaepHash): Uint8Array {
    return this.#decrypt(buildRsaOaepMechanism(this.#pkcs11js, hash), key.handle, ciphertext, ciphertext.length);
  }

  /**
   * Begins an operation. On some tokens one that failed stays active, against PKCS#11, and only the end of its session
   * ends it. The new one is opened before that, as the login ends with the last session.
   */
  #begin(call: 'C_EncryptInit' | 'C_DecryptInit', mechanism: Mechanism, key: Handle): void {
    try {
      this.#module[call](this.#handle, mechanism, key);
    } catch (error) {
      if (readPkcs11ReturnValue(error)?.name !== 'CKR_OPERATION_ACTIVE') throw toPkcs11Error(call, error);
      const stuck = this.#handle;
      this.#session = this.#open();
      callPkcs11('C_CloseSession', () => {
        this.#module.C_CloseSession(stuck);
      });
      callPkcs11(call, () => {
        this.#module[call](this.#handle, mechanism, key);
      });
    }
  }

  #encrypt(mechanism: Mechanism, key: Handle, plaintext: Uint8Array, room: number): Uint8Array {
    this.#begin('C_EncryptInit', mechanism, key);
    const made = callPkcs11('C_Encrypt', () =>
      this.#module.C_Encrypt(this.#handle, toBufferView(plaintext), Buffer.alloc(room)),
    );
    return new Uint8Array(made);
  }

  #decrypt(mechanism: Mechanism, key: Handle, ciphertext: Uint8Array, room: number): Uint8Array {
    this.#begin('C_DecryptInit', mechanism, key);
    const buffer = Buffer.alloc(room);
    try {
      return new Uint8Array(
        callPkcs11('C_Decrypt', () => this.#module.C_Decrypt(this.#handle, toBufferView(ciphertext), buffer)),
      );
    } finally {
      buffer.fill(0);
    }
  }

  /** Closes the session; another's close, or a token that is gone, has done the same. Safe to call twice. */
  close(): void {
    const session = this.#session;
    this.#session = undefined;
    if (session === undefined) return;
    try {
      this.#module.C_CloseSession(session);
    } catch {
      // The library or the token has forgotten it already.
    }
  }
}
