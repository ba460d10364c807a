import {
  createDecipheriv,
  createHmac,
  createPrivateKey,
  createPublicKey,
  diffieHellman,
  type KeyObject,
} from 'node:crypto';
import * as hpke from 'hpke';
import { QuorateError } from '../../core/errors.ts';
import { parseRawPublicKey, formatRawPublicKey } from './public-key.ts';

/**
 * Shares are encrypted with HPKE (RFC 9180) in base mode, with HKDF-SHA256 and AES-256-GCM. The KEM uses X25519, or
 * P-256 if the private key is in the node's PKCS#11 token, which then computes only the ECDH.
 */
type EncryptionScheme = 'x25519' | 'p256';

/** A node's public key of one epoch: `x25519:` or `p256:` and the raw key (32 or 65 bytes) in base64. */
type EncryptionKey = string;

/** The encapsulated key, and the ciphertext with its tag (16 bytes longer than the plaintext). */
interface HpkeCiphertext {
  readonly enc: Uint8Array;
  readonly ciphertext: Uint8Array;
}

/** Decrypts messages for one key, without exposing the private key. */
export interface HpkeDecryptor {
  readonly key: EncryptionKey;
  /**
   * Returns the plaintext, which the caller wipes.
   * @throws QuorateError `share-undecryptable`.
   */
  open(sealed: HpkeCiphertext, info: Uint8Array, aad: Uint8Array): Promise<Uint8Array>;
}

const RAW_KEY_BYTES: Readonly<Record<EncryptionScheme, number>> = { x25519: 32, p256: 65 };
const KEM: Readonly<Record<EncryptionScheme, hpke.KEMFactory<hpke.CryptoKey>>> = {
  x25519: hpke.KEM_DHKEM_X25519_HKDF_SHA256,
  p256: hpke.KEM_DHKEM_P256_HKDF_SHA256,
};
const TAG_BYTES = 16;

/**
 * Encrypts `plaintext` to `key`. Decryption needs the same `info` and `aad`.
 * @throws QuorateError `key-unusable`.
 */
export async function hpkeEncrypt(
  key: EncryptionKey,
  plaintext: Uint8Array,
  info: Uint8Array,
  aad: Uint8Array,
): Promise<HpkeCiphertext> {
  const parsed = parseRawPublicKey(key, RAW_KEY_BYTES);
  if (parsed === undefined) throw unusableKeyError();
  const suite = new hpke.CipherSuite(KEM[parsed.scheme], hpke.KDF_HKDF_SHA256, hpke.AEAD_AES_256_GCM);
  const recipient = await suite.DeserializePublicKey(parsed.raw).catch(() => {
    throw unusableKeyError();
  });
  const { encapsulatedSecret, ciphertext } = await suite.Seal(recipient, plaintext, { info, aad });
  return { enc: encapsulatedSecret, ciphertext };
}

/**
 * Creates a decryptor from a PKCS#8 PEM private key.
 * @throws QuorateError `key-unusable`.
 */
export function createDecryptorFromPem(pem: string): HpkeDecryptor {
  let privateKey: KeyObject;
  try {
    privateKey = createPrivateKey(pem);
  } catch {
    throw unusableKeyError();
  }
  const scheme = getKeyScheme(privateKey);
  const spki = createPublicKey(privateKey).export({ type: 'spki', format: 'der' });
  const spkiPrefix = spki.subarray(0, -RAW_KEY_BYTES[scheme]);
  return createDecryptor(scheme, spki.subarray(spkiPrefix.length), (enc) => {
    // This line rejects points that are not on the curve, and the next an all-zero secret (RFC 9180, 7.1.4).
    const publicKey = createPublicKey({ key: Buffer.concat([spkiPrefix, enc]), format: 'der', type: 'spki' });
    return Promise.resolve(diffieHellman({ privateKey, publicKey }));
  });
}

/**
 * Creates a decryptor whose P-256 private key is in an HSM.
 * @param publicKey the raw point, 65 bytes.
 * @param deriveSharedSecret returns the x-coordinate (32 bytes) of the private key times a point (65 bytes, uncompressed).
 */
export function createHsmDecryptor(
  publicKey: Uint8Array,
  deriveSharedSecret: (point: Uint8Array) => Promise<Uint8Array>,
): HpkeDecryptor {
  return createDecryptor('p256', publicKey, deriveSharedSecret);
}

function createDecryptor(
  scheme: EncryptionScheme,
  publicKey: Uint8Array,
  deriveSharedSecret: (enc: Uint8Array) => Promise<Uint8Array>,
): HpkeDecryptor {
  return {
    key: formatRawPublicKey(scheme, publicKey),
    open: async ({ enc, ciphertext }, info, aad) => {
      const secrets: Uint8Array[] = [];
      const suite = createDecryptionSuite(scheme, publicKey, deriveSharedSecret, secrets);
      try {
        const privateKeyPlaceholder = { algorithm: { name: scheme }, extractable: false, type: 'private' };
        return await suite.Open(privateKeyPlaceholder, enc, ciphertext, { info, aad });
      } catch (error) {
        if (error instanceof Error && error.cause instanceof QuorateError) throw error.cause; // an HSM error
        throw new QuorateError('share-undecryptable', 'the key share cannot be decrypted with this key', {
          hint: "Check the MPC node's keys: the share was encrypted with another key, belongs to another key share epoch, or was modified.",
        });
      } finally {
        for (const secret of secrets) secret.fill(0);
      }
    },
  };
}

/**
 * Builds a cipher suite that delegates the ECDH to `deriveSharedSecret`, and uses Node's HMAC and AES. The library's default,
 * WebCrypto, takes longer to start than all of a node's boot checks. Intermediate values are added to `secrets`, for
 * the caller to wipe.
 */
function createDecryptionSuite(
  scheme: EncryptionScheme,
  publicKey: Uint8Array,
  deriveSharedSecret: (enc: Uint8Array) => Promise<Uint8Array>,
  secrets: Uint8Array[],
): hpke.CipherSuite {
  const trackSecret = (secret: Uint8Array): Uint8Array => {
    secrets.push(secret);
    return secret;
  };
  const hmac = (key: Uint8Array, data: Uint8Array): Promise<Uint8Array> => {
    secrets.push(key, data);
    return Promise.resolve(trackSecret(new Uint8Array(trackSecret(createHmac('sha256', key).update(data).digest()))));
  };
  const kdf: hpke.KDF = {
    ...hpke.KDF_HKDF_SHA256(),
    Extract: hmac,
    // Only the first block of HKDF-Expand: no output here is longer.
    Expand: async (prk, info, length) =>
      trackSecret((await hmac(prk, hpke.concat(info, new Uint8Array([1])))).slice(0, length)),
  };
  const kem: hpke.KEM = {
    ...(KEM[scheme]() as unknown as hpke.KEM),
    Decap: async (enc) => {
      const id = hpke.concat(hpke.encode('KEM'), hpke.I2OSP(kem.id, 2));
      const dh = trackSecret(await deriveSharedSecret(enc));
      const prk = await hpke.LabeledExtract(kdf, id, new Uint8Array(), hpke.encode('eae_prk'), dh);
      const context = hpke.concat(enc, publicKey);
      return hpke.LabeledExpand(kdf, id, prk, hpke.encode('shared_secret'), context, kem.Nsecret);
    },
  };
  const aead: hpke.AEAD = {
    ...hpke.AEAD_AES_256_GCM(),
    Open: (key, nonce, aad, ciphertextWithTag) =>
      Promise.resolve(openGcm(trackSecret(key), nonce, aad, ciphertextWithTag)),
  };
  return new hpke.CipherSuite(
    () => kem,
    () => kdf,
    () => aead,
  );
}

function openGcm(key: Uint8Array, nonce: Uint8Array, aad: Uint8Array, ciphertextWithTag: Uint8Array): Uint8Array {
  const decipher = createDecipheriv('aes-256-gcm', key, nonce, { authTagLength: TAG_BYTES });
  decipher.setAAD(aad).setAuthTag(ciphertextWithTag.subarray(-TAG_BYTES));
  const plaintext = decipher.update(ciphertextWithTag.subarray(0, -TAG_BYTES));
  try {
    decipher.final();
    return new Uint8Array(plaintext);
  } finally {
    plaintext.fill(0);
  }
}

function getKeyScheme(key: KeyObject): EncryptionScheme {
  if (key.asymmetricKeyType === 'x25519') return 'x25519';
  if (key.asymmetricKeyType === 'ec' && key.asymmetricKeyDetails?.namedCurve === 'prime256v1') return 'p256';
  throw unusableKeyError();
}

function unusableKeyError(): QuorateError {
  return new QuorateError('key-unusable', 'the encryption key is invalid or of an unsupported type', {
    hint: 'Use an X25519 or P-256 key, written as "x25519:" or "p256:" and base64.',
  });
}
