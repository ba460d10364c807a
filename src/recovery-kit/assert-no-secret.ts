import { QuorateError } from '../core/errors.ts';
import { isSecretArgument, pathContainsSecret } from '../core/secret-detection.ts';
import type { KitFiles } from './format.ts';

/** Public values that are as long and as random as a share. Their schemas allow nothing else in these places. */
const PUBLIC_VALUES = [
  /^-----BEGIN (CERTIFICATE|PGP PUBLIC KEY BLOCK)-----\n[A-Za-z0-9+/=\n]+^-----END \1-----$/gm,
  /\b(?:sha256|pgp|fingerprint|public-key)["']?:\s*["']?(?:0x)?[0-9a-f]{40,}/gi,
  /\b(?:SHA256:|ed25519:|p256:|tls-root: ["']?|(?:ssh|ecdsa|sk)-\S+\s+AAAA)[A-Za-z0-9+/]+=*/g,
];

/**
 * Scans the files of a new kit for shares, tokens and private keys.
 * @param sources the files that they were copied from, by path in the kit.
 * @throws QuorateError `file-invalid`, which does not quote the secret.
 */
export function assertNoSecret(files: KitFiles, sources: ReadonlyMap<string, string>): void {
  for (const [path, content] of files) {
    const rest = PUBLIC_VALUES.reduce((text, pattern) => text.replaceAll(pattern, ' '), content);
    if (!rest.split('\n').some((line) => pathContainsSecret(line) || isSecretArgument(line))) continue;
    throw new QuorateError(
      'file-invalid',
      `${sources.get(path) ?? `the kit's ${path}`} appears to contain a share, a token or a private key`,
      { hint: 'No kit was written. Remove the value from the file or from quorate.yaml, and treat it as compromised.' },
    );
  }
}
