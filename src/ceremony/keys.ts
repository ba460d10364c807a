import { resolve } from 'node:path';
import { QuorateError, rethrowBug } from '../core/errors.ts';
import { readBounded } from '../core/files/files.ts';
import type { PublicKeyFacts } from '../core/openpgp/openpgp.ts';
import type { CeremonyTools } from './tools.ts';
import { failed, type Finding, passed } from './findings.ts';

/** A key as a script names it. */
export interface NamedKey {
  readonly holder: string;
  readonly pgp: { readonly file: string; readonly fingerprint: string };
}

/** The public keys that a script names and that are usable, by holder. */
export type ScriptKeys = ReadonlyMap<string, PublicKeyFacts>;

/**
 * Reads every key file of a script (relative to `folder`), trial-encrypts to each key, and compares it with the
 * fingerprint that the script, and so the script's hash, carries. Nothing is thrown for a bad key: it is a finding,
 * because all of them should be known at once.
 */
export async function loadScriptKeys(
  named: readonly NamedKey[],
  folder: string,
  tools: CeremonyTools,
  minimumValidityDays: number,
): Promise<{ readonly keys: ScriptKeys; readonly findings: readonly Finding[] }> {
  const keys = new Map<string, PublicKeyFacts>();
  const findings: Finding[] = [];
  const fail = (holder: string, finding: string, mend: string): void => {
    findings.push(failed('pgp-key', `${holder}: ${finding}`, mend));
  };
  for (const { holder, pgp } of named) {
    try {
      const bytes = await readBounded(resolve(folder, pgp.file));
      const key = await tools.checkPublicKey(bytes, { now: tools.now(), minimumValidityDays });
      if (key.fingerprint === pgp.fingerprint) keys.set(holder, key);
      else
        fail(
          holder,
          `the key in ${pgp.file} does not match the fingerprint in the script`,
          "Confirm the fingerprint with the key's owner.",
        );
    } catch (error) {
      rethrowBug(error);
      fail(holder, error.message, error.hint ?? `Ask ${holder} for a new export of the public key.`);
    }
  }
  if (named.length > 0 && keys.size === named.length) {
    findings.push(passed('pgp-key', `${named.length} OpenPGP keys can encrypt and match the script's fingerprints`));
  }
  return { keys, findings };
}

/** The key to which somebody's share is encrypted. @throws QuorateError `key-unusable` when there is none. */
export function usableKey(keys: ScriptKeys, holder: string): PublicKeyFacts {
  const key = keys.get(holder);
  if (key !== undefined) return key;
  throw new QuorateError('key-unusable', `${holder} has no usable OpenPGP key`, {
    hint: 'Fix the key. This check cannot be overridden with --accept: data encrypted to that key would be unreadable.',
  });
}
