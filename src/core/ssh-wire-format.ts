import { createHash, type KeyObject, sign } from 'node:crypto';

const KEY_TYPE = 'ssh-ed25519';
const SIGNATURE_MAGIC = Buffer.from('SSHSIG');
const SIGNATURE_VERSION = 1;
const SIGNATURE_HASH = 'sha512';

export function encodeUint32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
}

/** Encodes strings as in RFC 4251, section 5. */
export const encodeSshStrings = (...parts: readonly (string | Uint8Array)[]): Buffer =>
  Buffer.concat(parts.flatMap((part) => [encodeUint32(Buffer.byteLength(part)), Buffer.from(part)]));

export interface SshPublicKey {
  /** `ssh-ed25519 AAAA...`, as in authorized_keys. */
  readonly line: string;
  /** `SHA256:...`, as `ssh-keygen -l` prints it. */
  readonly fingerprint: string;
}

/** Describes the 32 bytes of an Ed25519 public key as OpenSSH does (RFC 8709). */
export function describeSshKey(publicKey: Uint8Array): SshPublicKey {
  const blob = encodeSshStrings(KEY_TYPE, publicKey);
  const digest = createHash('sha256').update(blob).digest('base64');
  return { line: `${KEY_TYPE} ${blob.toString('base64')}`, fingerprint: `SHA256:${digest.replace(/=+$/, '')}` };
}

/**
 * Creates the armoured signature that `ssh-keygen -Y sign` creates with an Ed25519 key (OpenSSH's PROTOCOL.sshsig).
 * ssh-keygen itself would need the key in a file or in an agent.
 */
export function createSshSignature(
  key: { readonly privateKey: KeyObject; readonly publicKey: Uint8Array },
  namespace: string,
  bytes: Uint8Array,
): Uint8Array {
  const scope = encodeSshStrings(namespace, '', SIGNATURE_HASH);
  const digest = createHash(SIGNATURE_HASH).update(bytes).digest();
  const signature = sign(null, Buffer.concat([SIGNATURE_MAGIC, scope, encodeSshStrings(digest)]), key.privateKey);
  const envelope = Buffer.concat([
    SIGNATURE_MAGIC,
    encodeUint32(SIGNATURE_VERSION),
    encodeSshStrings(encodeSshStrings(KEY_TYPE, key.publicKey)),
    scope,
    encodeSshStrings(encodeSshStrings(KEY_TYPE, signature)),
  ]);
  const lines = envelope.toString('base64').match(/.{1,70}/g) ?? [];
  return new TextEncoder().encode(
    ['-----BEGIN SSH SIGNATURE-----', ...lines, '-----END SSH SIGNATURE-----', ''].join('\n'),
  );
}
