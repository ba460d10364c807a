import { renderYaml } from '../../core/documents/yaml.ts';

/** A custodian's entry in a ceremony script. */
export interface CeremonyScriptCustodianEntry {
  readonly name: string;
  readonly pgp: { readonly file: string; readonly fingerprint: string };
  readonly ssh: { readonly fingerprint: string };
}

/**
 * Builds a custodian's script entry.
 * @param fileName the public key's file name; the administrator keeps it in keys/, beside the script.
 */
export function createCeremonyScriptCustodianEntry(
  { name, pgp, ssh }: { readonly name: string; readonly pgp: string; readonly ssh: string },
  fileName: string,
): CeremonyScriptCustodianEntry {
  return { name, pgp: { file: `keys/${fileName}`, fingerprint: formatPgpFingerprint(pgp) }, ssh: { fingerprint: ssh } };
}

/** Renders an entry with the indentation of the `custodians:` list in the scripts from `ceremony new`. */
export function renderCeremonyScriptCustodianEntry(entry: CeremonyScriptCustodianEntry): readonly string[] {
  const lines = renderYaml({ custodians: [entry] })
    .trimEnd()
    .split('\n');
  return lines.slice(lines.indexOf('custodians:') + 1);
}

/** Formats a fingerprint for reading aloud, in groups of four with a wider gap in the middle: `1F2E 77AB ...  ...`. */
export function formatPgpFingerprint(fingerprint: string): string {
  const groups = fingerprint.match(/.{1,4}/g) ?? [];
  const half = groups.length / 2;
  return `${groups.slice(0, half).join(' ')}  ${groups.slice(half).join(' ')}`;
}
