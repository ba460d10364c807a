import { generateKeyPairSync, randomBytes } from 'node:crypto';
import { Secret } from '../../core/secret.ts';
import { encodeSshStrings, encodeUint32 } from '../../core/ssh-wire-format.ts';

export const SSH_KEY_TYPES = ['ecdsa', 'ed25519'] as const;

export interface SshKeyPair {
  /** The public key, as a line of authorized_keys. */
  readonly publicKey: string;
  /** The private key, in a format that ssh-add reads. The caller must wipe it. */
  readonly privateKey: Secret;
}

const fromJwk = (value = ''): Buffer => Buffer.from(value, 'base64url');

/** Generates a key pair in memory: ssh-keygen can only write one to files. */
export function generateSshKey(type: (typeof SSH_KEY_TYPES)[number]): SshKeyPair {
  if (type === 'ed25519') return generateEd25519();
  const pair = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const { x, y } = pair.publicKey.export({ format: 'jwk' });
  // RFC 5656, section 3.1.
  const blob = encodeSshStrings(
    'ecdsa-sha2-nistp256',
    'nistp256',
    Buffer.concat([Buffer.of(4), fromJwk(x), fromJwk(y)]),
  );
  return {
    publicKey: `ecdsa-sha2-nistp256 ${blob.toString('base64')}`,
    privateKey: Secret.fromText(pair.privateKey.export({ type: 'pkcs8', format: 'pem' }).toString()),
  };
}

/** OpenSSH before 9.6 reads Ed25519 keys only in its own format, which its file PROTOCOL.key describes. */
function generateEd25519(): SshKeyPair {
  const { x, d } = generateKeyPairSync('ed25519').privateKey.export({ format: 'jwk' });
  const blob = encodeSshStrings('ssh-ed25519', fromJwk(x));
  const check = randomBytes(4);
  const keys = Buffer.concat([
    check,
    check,
    blob,
    encodeSshStrings(Buffer.concat([fromJwk(d), fromJwk(x)]), 'quorate'),
  ]);
  const padding = Buffer.from([1, 2, 3, 4, 5, 6, 7].slice(0, (8 - (keys.length % 8)) % 8));
  const file = Buffer.concat([
    Buffer.from('openssh-key-v1\0'),
    encodeSshStrings('none', 'none', ''),
    encodeUint32(1),
    encodeSshStrings(blob, Buffer.concat([keys, padding])),
  ]);
  const label = 'OPENSSH PRIVATE KEY';
  return {
    publicKey: `ssh-ed25519 ${blob.toString('base64')}`,
    privateKey: Secret.fromText(`-----BEGIN ${label}-----\n${file.toString('base64')}\n-----END ${label}-----\n`),
  };
}
