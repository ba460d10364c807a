import { createPrivateKey } from 'node:crypto';
import {
  config,
  decryptKey,
  encryptKey,
  enums,
  generateKey,
  type Key,
  type PrivateKey,
  SignaturePacket,
  type Subkey,
} from 'openpgp';
import { QuorateError } from '../errors.ts';
import { Secret } from '../secret.ts';
import { createSshSignature, describeSshKey, type SshPublicKey } from '../ssh-wire-format.ts';
import { readPublicKey } from './keys.ts';
import { decryptPgpMessage, parsePgpMessage, readSecretKey } from './secret-keys.ts';

/*
 * A custodian's single OpenPGP key: a cv25519 subkey for shares, and an Ed25519 authentication subkey that is also the
 * SSH signing key. It is version 4 with the legacy curve identifiers, which both servers and GnuPG 2.2 read.
 */

/** GnuPG 2.2 has no Argon2. The count byte 255 is the format's maximum: 65,011,712 bytes are hashed. */
const STRONGEST_S2K = { s2kType: enums.s2k.iterated, s2kIterationCountByte: 255, aeadProtect: false } as const;
/** Keys created in the future are rejected, and the administrator's or the server's clock may be behind. */
const BACKDATE_MS = 3_600_000;

/** Replaces the library's binding signature, because the library generates only signing and encryption subkeys. */
const AUTHENTICATION_BINDING: Partial<SignaturePacket> = {
  signatureType: enums.signature.subkeyBinding,
  keyFlags: Uint8Array.of(enums.keyFlags.authentication),
};

/** Replaces the library's certification, which lists SHA-3: GnuPG 2.2 warns about that and asks to change it. */
const USER_CERTIFICATION: Partial<SignaturePacket> = {
  signatureType: enums.signature.certPositive,
  isPrimaryUserID: true,
  keyFlags: Uint8Array.of(enums.keyFlags.certifyKeys | enums.keyFlags.signData),
  preferredSymmetricAlgorithms: [enums.symmetric.aes256, enums.symmetric.aes128],
  preferredHashAlgorithms: [enums.hash.sha512, enums.hash.sha256],
  preferredCompressionAlgorithms: [enums.compression.uncompressed],
  // Modification detection (RFC 4880, section 5.2.3.24).
  features: Uint8Array.of(0x01),
};

export interface GeneratedCustodianKey {
  readonly fingerprint: string;
  readonly ssh: SshPublicKey;
  /** Armoured. */
  readonly publicKey: string;
  /** Armoured, as `gpg --import` reads it; unprotected when no passphrase was given. The caller wipes it. */
  readonly secretKey: Secret;
}

export interface UnlockedCustodianKey {
  readonly fingerprint: string;
  /** The caller wipes the result. @throws QuorateError `share-undecryptable`. */
  decrypt(message: Uint8Array): Promise<Secret>;
  /** Creates an armoured SSH signature. */
  sign(namespace: string, bytes: Uint8Array): Promise<Uint8Array>;
  wipe(): void;
}

/** Generates a key that never expires: a share must stay readable for as long as a snapshot needs it. */
export async function generateCustodianKey(name: string, passphrase?: Secret): Promise<GeneratedCustodianKey> {
  const date = new Date(Date.now() - BACKDATE_MS);
  const { privateKey } = await generateKey({
    type: 'ecc',
    curve: 'curve25519Legacy',
    userIDs: [{ name }],
    subkeys: [{}, { sign: true }],
    date,
    format: 'object',
  });
  try {
    const subkey = privateKey.subkeys.at(-1);
    const [user] = privateKey.users;
    if (subkey === undefined || user === undefined)
      throw new QuorateError('bug', 'OpenPGP.js generated an incomplete key');
    subkey.bindingSignatures = [await selfSign(privateKey, { bind: subkey.keyPacket }, AUTHENTICATION_BINDING, date)];
    user.selfCertifications = [await selfSign(privateKey, { userID: user.userID }, USER_CERTIFICATION, date)];
    const stored =
      passphrase === undefined
        ? privateKey
        : await encryptKey({ privateKey, passphrase: passphrase.exposeText(), config: STRONGEST_S2K });
    return {
      fingerprint: privateKey.getFingerprint().toUpperCase(),
      ssh: describeSshKey(readPoint(subkey)),
      publicKey: privateKey.toPublic().armor(),
      secretKey: Secret.fromText(stored.armor()),
    };
  } finally {
    wipeKey(privateKey);
  }
}

async function selfSign(
  { keyPacket }: PrivateKey,
  subject: object,
  properties: Partial<SignaturePacket>,
  date: Date,
): Promise<SignaturePacket> {
  const signature = Object.assign(new SignaturePacket(), properties);
  signature.publicKeyAlgorithm = keyPacket.algorithm;
  signature.hashAlgorithm = enums.hash.sha512;
  // The library's types (6.3.2) describe only the signing of data.
  const signer = signature as unknown as { sign(...args: unknown[]): Promise<void> };
  await signer.sign(keyPacket, { key: keyPacket, ...subject }, date, false, config);
  return signature;
}

/** Returns the SSH form of a public key's Ed25519 authentication subkey, as `gpg --export-ssh-key` does. */
export async function exportSshKeyFromPgpKey(publicKey: Uint8Array): Promise<SshPublicKey | undefined> {
  const subkey = await findAuthenticationSubkey(await readPublicKey(publicKey));
  return subkey && describeSshKey(readPoint(subkey));
}

/** Reports whether a message names this key as a recipient. Returns false if the message cannot be parsed. */
export async function isEncryptedTo(message: Uint8Array, publicKey: Uint8Array): Promise<boolean> {
  const key = await readPublicKey(publicKey);
  const keyIds = new Set(key.getKeyIDs().map((id) => id.toHex()));
  const parsed = await parsePgpMessage(message).catch(() => undefined);
  return parsed?.getEncryptionKeyIDs().some((id) => keyIds.has(id.toHex())) ?? false;
}

/** @returns undefined for a wrong passphrase. @throws QuorateError `key-unusable`. */
export async function unlockCustodianKey(
  keyFile: Uint8Array,
  passphrase?: Secret,
): Promise<UnlockedCustodianKey | undefined> {
  const stored = await readSecretKey(keyFile);
  const key = stored.isDecrypted()
    ? stored
    : await decryptKey({ privateKey: stored, passphrase: passphrase?.exposeText() ?? '' }).catch(() => undefined);
  if (key === undefined) return undefined;
  return {
    fingerprint: key.getFingerprint().toUpperCase(),
    decrypt: async (message) => decryptPgpMessage(await parsePgpMessage(message), key),
    sign: (namespace, bytes) => signAsSsh(key, namespace, bytes),
    wipe: () => {
      wipeKey(key);
    },
  };
}

/**
 * Returns the key file protected by another passphrase.
 * @returns undefined for a wrong passphrase. @throws QuorateError `key-unusable`.
 */
export async function changeCustodianKeyPassphrase(
  keyFile: Uint8Array,
  passphrase: Secret,
  chooseNew: () => Promise<Secret>,
): Promise<string | undefined> {
  const privateKey = await readSecretKey(keyFile);
  const key = await decryptKey({ privateKey, passphrase: passphrase.exposeText() }).catch(() => undefined);
  if (key === undefined) return undefined;
  let newPassphrase: Secret | undefined;
  try {
    newPassphrase = await chooseNew();
    const armoured = (
      await encryptKey({ privateKey: key, passphrase: newPassphrase.exposeText(), config: STRONGEST_S2K })
    ).armor();
    // The old file is replaced only by one that has been unlocked.
    const unlocked = await unlockCustodianKey(Buffer.from(armoured), newPassphrase);
    if (unlocked === undefined) throw new QuorateError('bug', 'the new passphrase does not unlock the key');
    unlocked.wipe();
    return armoured;
  } finally {
    newPassphrase?.wipe();
    wipeKey(key);
  }
}

/** The PKCS #8 encoding of an Ed25519 key, up to its 32-byte seed (RFC 8410, section 7). */
const PKCS8_PREFIX = Buffer.from('302e020100300506032b657004220420', 'hex');

async function signAsSsh(key: PrivateKey, namespace: string, bytes: Uint8Array): Promise<Uint8Array> {
  const subkey = await findAuthenticationSubkey(key);
  if (subkey === undefined) {
    throw new QuorateError('key-unusable', 'the custodian key has no valid authentication subkey', {
      hint: "Check this machine's clock, or restore the key from your backup.",
    });
  }
  const { seed } = (subkey.keyPacket as unknown as { privateParams: { seed: Uint8Array } }).privateParams;
  const encoded = Buffer.alloc(PKCS8_PREFIX.length + seed.length);
  try {
    encoded.set(PKCS8_PREFIX);
    encoded.set(seed, PKCS8_PREFIX.length);
    const privateKey = createPrivateKey({ key: encoded, format: 'der', type: 'pkcs8' });
    return createSshSignature({ privateKey, publicKey: readPoint(subkey) }, namespace, bytes);
  } finally {
    encoded.fill(0);
  }
}

async function findAuthenticationSubkey(key: Key): Promise<Subkey | undefined> {
  for (const subkey of key.subkeys.toReversed()) {
    if (subkey.getAlgorithmInfo().curve !== 'ed25519Legacy') continue;
    const binding = await subkey.verify().catch(() => undefined);
    if (((binding?.keyFlags?.[0] ?? 0) & enums.keyFlags.authentication) !== 0) return subkey;
  }
  return undefined;
}

/** Returns the 32 bytes of an Ed25519 public key, which OpenPGP stores after the prefix 0x40. */
function readPoint(subkey: Subkey): Uint8Array {
  return (subkey.keyPacket.publicParams as { Q: Uint8Array }).Q.subarray(1);
}

function wipeKey(key: PrivateKey): void {
  // The method exists in the library but is missing from its types (6.3.2).
  (key as unknown as { clearPrivateParams(): void }).clearPrivateParams();
}
