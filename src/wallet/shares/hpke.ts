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
 * How a share is encrypted to its node: HPKE (RFC 9180) in base mode with HKDF-SHA256 and AES-256-GCM, and X25519, or
 * P-256 where the private key lives in the node's PKCS#11 token, which then only computes the ECDH.
 */
type EncryptionScheme = 'x25519' | 'p256';

/** A node's public key of one epoch: `x25519:` or `p256:` and the raw key (32 or 65 bytes) in base64. */
type EncryptionKey = string;

/** What was encrypted: the encapsulated key, and the ciphertext with its tag (16 bytes longer than the plaintext). */
interface HpkeCiphertext {
  readonly enc: Uint8Array;
  readonly ciphertext: Uint8Array;
}

/** Opens what was sealed to one key. The private half stays where it is. */
export interface HpkeDecryptor {
  readonly key: EncryptionKey;
  /** The plaintext, which the caller wipes. @throws QuorateError `share-undecryptable`. */
  open(sealed: HpkeCiphertext, info: Uint8Array, aad: Uint8Array): Promise<Uint8Array>;
}

const RAW_KEY_BYTES: Readonly<Record<EncryptionScheme, number>> = { x25519: 32, p256: 65 };
const KEM: Readonly<Record<EncryptionScheme, hpke.KEMFactory<hpke.CryptoKey>>> = {
  x25519: hpke.KEM_DHKEM_X25519_HKDF_SHA256,
  p256: hpke.KEM_DHKEM_P256_HKDF_SHA256,
};
const TAG_BYTES = 16;

/**
 * Encrypts `plaintext` to `key`; `info` and `aad` must be the same when it is opened.
 * @throws QuorateError `key-unusable`.
 */
export async function hpkeEncrypt(
  key: EncryptionKey,
  plaintext: Uint8Array,
  info: Uint8Array,
  aad: Uint8Array,
): Promise<HpkeCiphertext> {
  const parsed = parseRawPublicKey(key, RAW_KEY_BYTES);
  if (parsed === undefined) throw unusable();
  const suite = new hpke.CipherSuite(KEM[parsed.scheme], hpke.KDF_HKDF_SHA256, hpke.AEAD_AES_256_GCM);
  const recipient = await suite.DeserializePublicKey(parsed.raw).catch(() => {
    throw unusable();
  });
  const { encapsulatedSecret, ciphertext } = await suite.Seal(recipient, plaintext, { info, aad });
  return { enc: encapsulatedSecret, ciphertext };
}

/**
 * An opener over a private key in memory, as PKCS#8 PEM.
 * @throws QuorateError `key-unusable`.
 */
export function createDecryptorFromPem(pem: string): HpkeDecryptor {
  let privateKey: KeyObject;
  try {
    privateKey = createPrivateKey(pem);
  } catch {
    throw unusable();
  }
  const scheme = schemeOf(privateKey);
  const spki = createPublicKey(privateKey).export({ type: 'spki', format: 'der' });
  const head = spki.subarray(0, -RAW_KEY_BYTES[scheme]);
  return createDecryptor(scheme, spki.subarray(head.length), (enc) => {
    // No point of the curve is refused here, and one whose secret would be zero (RFC 9180, 7.1.4) by the next line.
    const publicKey = createPublicKey({ key: Buffer.concat([head, enc]), format: 'der', type: 'spki' });
    return Promise.resolve(diffieHellman({ privateKey, publicKey }));
  });
}

/**
 * An opener whose private key (P-256) lives elsewhere.
 * @param publicKey the raw point, 65 bytes.
 * @param secretWith the x-coordinate (32 bytes) of the private key times the given point (65 bytes, uncompressed).
 */
export function createHsmDecryptor(
  publicKey: Uint8Array,
  secretWith: (point: Uint8Array) => Promise<Uint8Array>,
): HpkeDecryptor {
  return createDecryptor('p256', publicKey, secretWith);
}

function createDecryptor(
  scheme: EncryptionScheme,
  publicKey: Uint8Array,
  secretWith: (enc: Uint8Array) => Promise<Uint8Array>,
): HpkeDecryptor {
  return {
    key: formatRawPublicKey(scheme, publicKey),
    open: async ({ enc, ciphertext }, info, aad) => {
      const secrets: Uint8Array[] = [];
      const suite = openingSuite(scheme, publicKey, secretWith, secrets);
      try {
        const elsewhere = { algorithm: { name: scheme }, extractable: false, type: 'private' };
        return await suite.Open(elsewhere, enc, ciphertext, { info, aad });
      } catch (error) {
        if (error instanceof Error && error.cause instanceof QuorateError) throw error.cause; // the token's own
        throw new QuorateError('share-undecryptable', 'the key share cannot be decrypted with this key', {
          hint: "Check the node's keys: the share was encrypted to another key or epoch, or was modified later.",
        });
      } finally {
        for (const secret of secrets) secret.fill(0);
      }
    },
  };
}

/**
 * The library's suite with the ECDH wherever the private key is, and over Node's own HMAC and AES: to start WebCrypto,
 * which it uses else, takes a node longer than all that it checks at boot. All that it computes with is put into
 * `secrets`, to be wiped.
 */
function openingSuite(
  scheme: EncryptionScheme,
  publicKey: Uint8Array,
  secretWith: (enc: Uint8Array) => Promise<Uint8Array>,
  secrets: Uint8Array[],
): hpke.CipherSuite {
  const kept = (secret: Uint8Array): Uint8Array => {
    secrets.push(secret);
    return secret;
  };
  const hmac = (key: Uint8Array, data: Uint8Array): Promise<Uint8Array> => {
    secrets.push(key, data);
    return Promise.resolve(kept(new Uint8Array(kept(createHmac('sha256', key).update(data).digest()))));
  };
  const kdf: hpke.KDF = {
    ...hpke.KDF_HKDF_SHA256(),
    Extract: hmac,
    // The first block of HKDF-Expand: nothing here is longer.
    Expand: async (prk, info, length) =>
      kept((await hmac(prk, hpke.concat(info, new Uint8Array([1])))).slice(0, length)),
  };
  const kem: hpke.KEM = {
    ...(KEM[scheme]() as unknown as hpke.KEM),
    Decap: async (enc) => {
      const id = hpke.concat(hpke.encode('KEM'), hpke.I2OSP(kem.id, 2));
      const dh = kept(await secretWith(enc));
      const prk = await hpke.LabeledExtract(kdf, id, new Uint8Array(), hpke.encode('eae_prk'), dh);
      const context = hpke.concat(enc, publicKey);
      return hpke.LabeledExpand(kdf, id, prk, hpke.encode('shared_secret'), context, kem.Nsecret);
    },
  };
  const aead: hpke.AEAD = {
    ...hpke.AEAD_AES_256_GCM(),
    Open: (key, nonce, aad, sealed) => Promise.resolve(openGcm(kept(key), nonce, aad, sealed)),
  };
  return new hpke.CipherSuite(
    () => kem,
    () => kdf,
    () => aead,
  );
}

function openGcm(key: Uint8Array, nonce: Uint8Array, aad: Uint8Array, sealed: Uint8Array): Uint8Array {
  const decipher = createDecipheriv('aes-256-gcm', key, nonce, { authTagLength: TAG_BYTES });
  decipher.setAAD(aad).setAuthTag(sealed.subarray(-TAG_BYTES));
  const plaintext = decipher.update(sealed.subarray(0, -TAG_BYTES));
  try {
    decipher.final();
    return new Uint8Array(plaintext);
  } finally {
    plaintext.fill(0);
  }
}

function schemeOf(key: KeyObject): EncryptionScheme {
  if (key.asymmetricKeyType === 'x25519') return 'x25519';
  if (key.asymmetricKeyType === 'ec' && key.asymmetricKeyDetails?.namedCurve === 'prime256v1') return 'p256';
  throw unusable();
}

function unusable(): QuorateError {
  return new QuorateError('key-unusable', 'the encryption key is invalid or of an unsupported type', {
    hint: 'Use an X25519 or P-256 key, written as "x25519:" or "p256:" and base64.',
  });
}
