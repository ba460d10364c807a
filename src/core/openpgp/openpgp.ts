import type { Secret } from '../secret.ts';

export interface PgpKeyCheckOptions {
  readonly now: Date;
  /** Keys that expire in fewer days are rejected. With 0, a key need only be valid now. */
  readonly minimumValidityDays: number;
}

export interface PgpPublicKeyInfo {
  /** 40 upper-case hexadecimal digits. */
  readonly fingerprint: string;
  readonly userIds: readonly string[];
  /** The encryption key's algorithm, as GnuPG names it: `rsa3072`, `cv25519`, `nistp256`. */
  readonly algorithm: string;
  /** The earlier expiry of the primary key and the encryption key; null if neither expires. */
  readonly expires: Date | null;
  /**
   * The value for `pgp_keys`: the primary key, one user ID and one encryption key. An armoured export gives 400
   * (OpenBao 2.7.2).
   */
  readonly binaryBase64: string;
}

/** In-process OpenPGP operations, such as checking public keys and decrypting with a key file. */
export interface OpenPgp {
  /** Converts a message in any supported encoding to binary; see message.ts. */
  messageBytes(input: Uint8Array): Uint8Array;
  /**
   * Checks that a share encrypted to this key could be decrypted. The input must be one valid public key, binary or
   * armoured, of a type that servers, GnuPG and smart cards all support, and must pass a test encryption.
   * @throws QuorateError `key-unusable` with the reason.
   */
  checkPublicKey(input: Uint8Array, options: PgpKeyCheckOptions): Promise<PgpPublicKeyInfo>;
  /** Generates a public key and wipes its private key at once, so that messages to it can never be decrypted. */
  discardedKey(): Promise<PgpPublicKeyInfo>;
  /** Encrypts to a key that `checkPublicKey` has accepted. @returns the armoured message. */
  encryptToKey(plaintext: Uint8Array, key: PgpPublicKeyInfo): Promise<string>;
  /** Encrypts as `gpg --symmetric` does, in a form that GnuPG 2.2 reads. @returns the binary message. */
  encryptWithPassphrase(plaintext: Uint8Array, passphrase: Secret): Promise<Uint8Array>;
  /** @returns the plaintext, which the caller wipes; undefined for a wrong passphrase or a damaged message. */
  decryptWithPassphrase(message: Uint8Array, passphrase: Secret): Promise<Uint8Array | undefined>;
  /**
   * Reports whether the secret key in this file needs a passphrase.
   * @throws QuorateError `key-unusable`.
   */
  isLocked(keyFile: Uint8Array): Promise<boolean>;
  /**
   * Decrypts a message (in any form that `decodePgpMessage` accepts) with the secret key in a file, even an expired
   * one. The caller wipes the key file and the result.
   * @throws QuorateError `share-undecryptable` (not a message, for another key, corrupt, wrong passphrase),
   * `key-unusable` (not a secret key).
   */
  decryptWithKeyFile(message: Uint8Array, keyFile: Uint8Array, passphrase?: Secret): Promise<Secret>;
}
