import type { AnyPacket, Key, SignaturePacket, Subkey } from 'openpgp';
import { createMessage, encrypt, generateKey, PacketList, PublicKey, readKey, readKeys } from 'openpgp';
import { QuorateError } from '../errors.ts';
import { decodeTextLeniently } from '../text-encoding.ts';
import { findArmouredBlocks, decodeBase64OrHex, isBinaryPgp } from './armour.ts';
import { decryptWithPassphrase, encryptToKey, encryptWithPassphrase } from './encryption.ts';
import { decodePgpMessage } from './message.ts';
import type { OpenPgp, PgpPublicKeyInfo, PgpKeyCheckOptions } from './openpgp.ts';
import { decryptWithKeyFile, isKeyFilePassphraseProtected } from './secret-keys.ts';

const DAY_MS = 86_400_000;
const MIN_RSA_BITS = 2048;
const V4 = 4;
/** Key flags of RFC 9580, section 5.2.3.29: encrypt communications, encrypt storage. */
const ENCRYPT_KEY_FLAGS = 0x0c;

/**
 * The curves that work everywhere: in the servers' library (go-crypto), GnuPG 2.2, smart cards and openpgp.js (which
 * needs an extra module for brainpool). Support for others varies, and a key that a server accepts but then cannot use
 * leaves a cluster that can no longer be initialised (OpenBao 2.7.2).
 */
const CURVES: Readonly<Record<string, string>> = {
  curve25519Legacy: 'cv25519',
  nistP256: 'nistp256',
  nistP384: 'nistp384',
  nistP521: 'nistp521',
};
const PRIMARY_CURVES = new Set<string | undefined>(['ed25519Legacy', 'nistP256', 'nistP384', 'nistP521', undefined]);
const PRIMARY_ALGORITHMS = new Set(['rsaEncryptSign', 'rsaSign', 'ecdsa', 'eddsaLegacy']);

export const openPgp: OpenPgp = {
  messageBytes: decodePgpMessage,
  checkPublicKey,
  discardedKey,
  decryptWithKeyFile,
  isLocked: isKeyFilePassphraseProtected,
  encryptToKey,
  encryptWithPassphrase,
  decryptWithPassphrase,
};

async function checkPublicKey(input: Uint8Array, options: PgpKeyCheckOptions): Promise<PgpPublicKeyInfo> {
  const key = await readPublicKey(input);
  const fingerprint = key.getFingerprint().toUpperCase();
  checkPrimary(key);
  await assertKeyIsValid(key, options.now);
  const usable = await findUsableParts(key, options.now);
  const algorithm = readEncryptionAlgorithm(usable.encryption);
  const expires = await earliestExpiry(key, usable.encryption, options.now);
  checkValidity(expires, options);

  const binary = serialiseMinimalKey(key, usable);
  await trialEncrypt(binary, fingerprint, options.now);
  return {
    fingerprint,
    userIds: key.getUserIDs(),
    algorithm,
    expires,
    binaryBase64: Buffer.from(binary).toString('base64'),
  };
}

/** Reads the only public key in a file. @throws QuorateError `key-unusable`. */
export async function readPublicKey(input: Uint8Array): Promise<Key> {
  const notKeyError = new QuorateError('key-unusable', 'the file is not an OpenPGP public key', {
    hint: 'Export the public key with `gpg --armor --export FINGERPRINT`.',
  });
  const keys = await parsePgpKeys(input).catch((error: unknown) => {
    throw error instanceof QuorateError ? error : notKeyError;
  });
  const [key] = keys;
  if (key === undefined) throw notKeyError;
  if (keys.length > 1) throw createMultipleKeysError();
  if (key.isPrivate()) {
    throw new QuorateError('key-unusable', 'the file contains an OpenPGP secret key, not a public key', {
      hint: 'Delete this file, treat the key as compromised if others could read the file, and export the public key instead.',
    });
  }
  return key;
}

/**
 * Parses the keys in a file: binary, armoured with any surrounding text, or base64 as servers accept it.
 * @throws QuorateError `key-unusable` for several blocks; the library's error if the input is not a key.
 */
async function parsePgpKeys(input: Uint8Array): Promise<Key[]> {
  if (isBinaryPgp(input)) return readKeys({ binaryKeys: input });
  const text = decodeTextLeniently(input);
  const [block, ...others] = findArmouredBlocks(text).filter(({ kind }) => kind.endsWith('KEY BLOCK'));
  // The library would read the first block and silently ignore the others.
  if (others.length > 0) throw createMultipleKeysError();
  if (block !== undefined) return readKeys({ armoredKeys: block.text });
  const bytes = decodeBase64OrHex(text);
  return bytes === undefined || bytes.length === 0 ? [] : parsePgpKeys(bytes);
}

function createMultipleKeysError(): QuorateError {
  return new QuorateError('key-unusable', 'the file contains more than one key', {
    hint: 'Export a single key by its full fingerprint: `gpg --armor --export FINGERPRINT`.',
  });
}

function checkPrimary(key: Key): void {
  const { version } = key.keyPacket;
  if (version !== V4) {
    throw createUnusableKeyError(`servers and smart cards do not support its format (version ${version})`);
  }
  const { algorithm, bits, curve } = key.getAlgorithmInfo();
  if (!PRIMARY_ALGORITHMS.has(algorithm) || !PRIMARY_CURVES.has(curve))
    throw createUnusableKeyError(`its primary key algorithm (${curve ?? algorithm}) is not supported`);
  checkBits(bits);
}

function checkBits(bits: number | undefined): void {
  if (bits === undefined || bits >= MIN_RSA_BITS) return;
  throw createUnusableKeyError(`its RSA key has ${bits} bits, fewer than ${MIN_RSA_BITS}`);
}

async function assertKeyIsValid(key: Key, now: Date): Promise<void> {
  if (await key.isRevoked(undefined, undefined, now)) throw createUnusableKeyError('it is revoked');
  if (key.getCreationTime() > now) throw createUnusableKeyError('its creation time is in the future; check the clocks');
  const expiry = await key.getExpirationTime();
  if (expiry instanceof Date && expiry <= now)
    throw createUnusableKeyError(`it expired on ${expiry.toISOString().slice(0, 10)}`);
  try {
    await key.verifyPrimaryKey(now);
  } catch {
    throw createUnusableKeyError('none of its user IDs has a valid self-signature');
  }
}

interface UsableParts {
  readonly encryption: Key | Subkey;
  readonly subkey: { readonly key: Subkey; readonly binding: SignaturePacket } | undefined;
  readonly user: Awaited<ReturnType<Key['getPrimaryUser']>>;
}

async function findUsableParts(key: Key, now: Date): Promise<UsableParts> {
  let encryption: Key | Subkey;
  try {
    encryption = await key.getEncryptionKey(undefined, now);
  } catch {
    throw await diagnoseEncryptionKey(key, now);
  }
  const user = await key.getPrimaryUser(now);
  if (user.user.userID === null) throw createUnusableKeyError('its primary user ID is a photo');
  if (!('mainKey' in encryption)) return { encryption, subkey: undefined, user };
  return { encryption, subkey: { key: encryption, binding: await encryption.verify(now) }, user };
}

async function diagnoseEncryptionKey(key: Key, now: Date): Promise<QuorateError> {
  const flagged = key.subkeys.filter(canEncrypt);
  if (flagged.length === 0) return createUnusableKeyError('it can only sign: it has no encryption key');
  for (const subkey of flagged) {
    const { bits } = subkey.getAlgorithmInfo();
    if (bits !== undefined && bits < MIN_RSA_BITS)
      return createUnusableKeyError(`its RSA encryption key has ${bits} bits`);
    const [binding] = subkey.bindingSignatures;
    if (binding !== undefined && (await subkey.isRevoked(binding, subkey.keyPacket, now)))
      return createUnusableKeyError('its encryption key is revoked');
    const expiry = await subkey.getExpirationTime(now);
    if (expiry === null || (expiry instanceof Date && expiry <= now))
      return createUnusableKeyError('its encryption key has expired');
  }
  return createUnusableKeyError('its encryption key algorithm is not supported');
}

function readEncryptionAlgorithm(encryption: Key | Subkey): string {
  const { algorithm, bits, curve } = encryption.getAlgorithmInfo();
  if (algorithm === 'rsaEncryptSign' || algorithm === 'rsaEncrypt') {
    checkBits(bits);
    return `rsa${bits ?? 0}`;
  }
  const name = algorithm === 'ecdh' && curve !== undefined ? CURVES[curve] : undefined;
  if (name === undefined)
    throw createUnusableKeyError(`its encryption key algorithm (${curve ?? algorithm}) is not supported`);
  return name;
}

async function earliestExpiry(key: Key, encryption: Key | Subkey, now: Date): Promise<Date | null> {
  const primary = await key.getExpirationTime();
  const subkey = 'mainKey' in encryption ? await encryption.getExpirationTime(now) : primary;
  const dates = [primary, subkey].filter((one) => one instanceof Date);
  return dates.length === 0 ? null : new Date(Math.min(...dates.map((date) => date.getTime())));
}

/**
 * Returns the time from which a public key can no longer encrypt, even if that time has passed; undefined for never.
 * @throws QuorateError `key-unusable` if the input is not a public key.
 */
export async function readPublicKeyExpiry(
  input: Uint8Array,
): Promise<{ readonly fingerprint: string; readonly expires: Date | undefined }> {
  const key = await readPublicKey(input);
  const toMs = (time: Date | number | null): number => (time === null ? 0 : time.valueOf());
  const encrypting = key.subkeys.filter(canEncrypt);
  const subkeyTimes = await Promise.all(encrypting.map(async (one) => toMs(await one.getExpirationTime())));
  const last = Math.min(
    toMs(await key.getExpirationTime()),
    encrypting.length === 0 ? Infinity : Math.max(...subkeyTimes),
  );
  return { fingerprint: key.getFingerprint().toUpperCase(), expires: last === Infinity ? undefined : new Date(last) };
}

const canEncrypt = ({ bindingSignatures }: Subkey): boolean =>
  bindingSignatures.some(({ keyFlags }) => ((keyFlags?.[0] ?? 0) & ENCRYPT_KEY_FLAGS) !== 0);

function checkValidity(expires: Date | null, { now, minimumValidityDays }: PgpKeyCheckOptions): void {
  if (expires === null || expires.getTime() - now.getTime() >= minimumValidityDays * DAY_MS) return;
  const days = Math.floor((expires.getTime() - now.getTime()) / DAY_MS);
  throw new QuorateError(
    'key-unusable',
    `the key expires on ${expires.toISOString().slice(0, 10)}, in ${days} days; at least ${minimumValidityDays} are required`,
    {
      hint: "Ask the key's owner to extend the expiry of the key and its encryption subkeys with `gpg --quick-set-expire`, and to export it again.",
    },
  );
}

/**
 * Serialises only the primary key, one user ID and the checked encryption key, so that the server cannot pick an
 * untested subkey. The fingerprint is unchanged.
 */
function serialiseMinimalKey(key: Key, { subkey, user }: UsableParts): Uint8Array {
  const packets = new PacketList<AnyPacket>();
  packets.push(key.keyPacket);
  if (user.user.userID !== null) packets.push(user.user.userID);
  packets.push(user.selfCertification);
  if (subkey !== undefined) packets.push(subkey.key.keyPacket, subkey.binding);
  return new PublicKey(packets).write();
}

/** Encrypts a test message to the exact key bytes that the server will get, instead of trusting the key's flags. */
async function trialEncrypt(binary: Uint8Array, fingerprint: string, date: Date): Promise<void> {
  try {
    const key = await readKey({ binaryKey: binary });
    const message = await createMessage({ binary: new Uint8Array(33) });
    const ciphertext: unknown = await encrypt({ message, encryptionKeys: key.toPublic(), format: 'binary', date });
    if (key.getFingerprint().toUpperCase() === fingerprint && ciphertext instanceof Uint8Array && ciphertext.length > 0)
      return;
  } catch {
    // Every identifiable cause was checked earlier, so report a generic failure.
  }
  throw createUnusableKeyError('a test encryption failed');
}

function createUnusableKeyError(reason: string): QuorateError {
  return new QuorateError('key-unusable', `the key cannot be used: ${reason}`, {
    hint: "Ask the key's owner to export a valid key that can encrypt. To create one: `gpg --quick-generate-key NAME future-default default 3y`.",
  });
}

async function discardedKey(): Promise<PgpPublicKeyInfo> {
  const { privateKey, publicKey } = await generateKey({
    type: 'ecc',
    curve: 'nistP256',
    userIDs: [{ name: 'quorate: nobody holds this key' }],
    format: 'object',
  });
  // The method exists in the library but is missing from its types (6.3.2).
  (privateKey as unknown as { clearPrivateParams(): void }).clearPrivateParams();
  return checkPublicKey(publicKey.write(), { now: new Date(), minimumValidityDays: 0 });
}
