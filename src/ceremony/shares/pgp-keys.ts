import { resolve } from 'node:path';
import { QuorateError, rethrowUnlessQuorateError } from '../../core/errors.ts';
import { readFileWithLimit } from '../../core/files/files.ts';
import type { PgpPublicKeyInfo } from '../../core/openpgp/openpgp.ts';
import type { CeremonyDependencies } from '../engine/ceremony-dependencies.ts';
import { failedCheck, type PreflightFinding, passedCheck } from '../preflight/findings.ts';

/** A key as a script names it. */
export interface PgpKeyReference {
  readonly holder: string;
  readonly pgp: { readonly file: string; readonly fingerprint: string };
}

/** The public keys that a script names and that are usable, by holder. */
export type PgpKeysByOwner = ReadonlyMap<string, PgpPublicKeyInfo>;

/**
 * Reads every key file of a script (relative to `folder`), trial-encrypts to each key, and compares it with the
 * fingerprint that the script, and so the script's hash, carries. Nothing is thrown for a bad key: it is a finding,
 * because all of them should be known at once.
 */
export async function loadPgpKeys(
  named: readonly PgpKeyReference[],
  folder: string,
  tools: CeremonyDependencies,
  minimumValidityDays: number,
): Promise<{ readonly keys: PgpKeysByOwner; readonly findings: readonly PreflightFinding[] }> {
  const keys = new Map<string, PgpPublicKeyInfo>();
  const findings: PreflightFinding[] = [];
  const fail = (holder: string, finding: string, mend: string): void => {
    findings.push(failedCheck('pgp-key', `${holder}: ${finding}`, mend));
  };
  for (const { holder, pgp } of named) {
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
  if (named.length > 0 && keys.size === named.length) {
    findings.push(
      passedCheck(
        'pgp-key',
        `${named.length} OpenPGP keys can encrypt and match the fingerprints in the ceremony script`,
      ),
    );
  }
  return { keys, findings };
}

/** The key to which somebody's share is encrypted. @throws QuorateError `key-unusable` when there is none. */
export function requirePgpKey(keys: PgpKeysByOwner, holder: string): PgpPublicKeyInfo {
  const key = keys.get(holder);
  if (key !== undefined) return key;
  throw new QuorateError('key-unusable', `${holder} has no usable OpenPGP key`, {
    hint: 'Fix the key. This check cannot be overridden with --accept: data encrypted to that key would be unreadable.',
  });
}
