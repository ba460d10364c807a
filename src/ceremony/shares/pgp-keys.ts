import { resolve } from 'node:path';
import { QuorateError, rethrowUnlessQuorateError } from '../../core/errors.ts';
import { readFileWithLimit } from '../../core/files/files.ts';
import type { PgpPublicKeyInfo } from '../../core/openpgp/openpgp.ts';
import type { CeremonyDependencies } from '../engine/ceremony-dependencies.ts';
import { failedCheck, type PreflightFinding, passedCheck } from '../preflight/findings.ts';

/** A script's reference to an OpenPGP key. */
export interface PgpKeyReference {
  readonly holder: string;
  readonly pgp: { readonly file: string; readonly fingerprint: string };
}

/** A script's usable public keys, by holder. */
export type PgpKeysByOwner = ReadonlyMap<string, PgpPublicKeyInfo>;

/**
 * Reads a script's key files (relative to `folder`), test-encrypts to each key, and compares its fingerprint with the
 * one in the script, which the script's hash covers. A bad key is a finding, not an exception, so that all are reported
 * at once.
 */
export async function loadPgpKeys(
  references: readonly PgpKeyReference[],
  folder: string,
  tools: CeremonyDependencies,
  minimumValidityDays: number,
): Promise<{ readonly keys: PgpKeysByOwner; readonly findings: readonly PreflightFinding[] }> {
  const keys = new Map<string, PgpPublicKeyInfo>();
  const findings: PreflightFinding[] = [];
  const fail = (holder: string, finding: string, fix: string): void => {
    findings.push(failedCheck('pgp-key', `${holder}: ${finding}`, fix));
  };
  for (const { holder, pgp } of references) {
    try {
      const bytes = await readFileWithLimit(resolve(folder, pgp.file));
      const key = await tools.checkPublicKey(bytes, { now: tools.now(), minimumValidityDays });
      if (key.fingerprint === pgp.fingerprint) keys.set(holder, key);
      else
        fail(
          holder,
          `the key in ${pgp.file} does not match the fingerprint in the ceremony script`,
          "Confirm the fingerprint with the key's owner.",
        );
    } catch (error) {
      rethrowUnlessQuorateError(error);
      fail(holder, error.message, error.hint ?? 'Ask the owner of the public key to export it again.');
    }
  }
  if (references.length > 0 && keys.size === references.length) {
    findings.push(
      passedCheck(
        'pgp-key',
        `${references.length} OpenPGP keys can encrypt and match the fingerprints in the ceremony script`,
      ),
    );
  }
  return { keys, findings };
}

/**
 * Returns the key to which a holder's share is encrypted.
 * @throws QuorateError `key-unusable` if there is none.
 */
export function requirePgpKey(keys: PgpKeysByOwner, holder: string): PgpPublicKeyInfo {
  const key = keys.get(holder);
  if (key !== undefined) return key;
  throw new QuorateError('key-unusable', `${holder} has no usable OpenPGP key`, {
    hint: 'Fix the key. This check cannot be overridden with --accept: data encrypted to that key would be unreadable.',
  });
}
