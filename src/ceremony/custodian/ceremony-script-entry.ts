import { renderYaml } from '../../core/documents/yaml.ts';

/** A custodian as a ceremony's script names one. */
export interface CeremonyScriptCustodianEntry {
  readonly name: string;
  readonly pgp: { readonly file: string; readonly fingerprint: string };
  readonly ssh: { readonly fingerprint: string };
}

/** @param fileName the public file's name; the administrator keeps it in keys/, beside the script. */
export function createCeremonyScriptCustodianEntry(
  { name, pgp, ssh }: { readonly name: string; readonly pgp: string; readonly ssh: string },
  fileName: string,
): CeremonyScriptCustodianEntry {
  return { name, pgp: { file: `keys/${fileName}`, fingerprint: formatPgpFingerprint(pgp) }, ssh: { fingerprint: ssh } };
}

/** Renders an entry, indented as the list `custodians:` is in the scripts of `ceremony new`. */
export function renderCeremonyScriptCustodianEntry(entry: CeremonyScriptCustodianEntry): readonly string[] {
  const lines = renderYaml({ custodians: [entry] })
    .trimEnd()
    .split('\n');
  return lines.slice(lines.indexOf('custodians:') + 1);
}

/** `1F2E 77AB ...  ...`: groups of four, a wider gap in the middle, as people read it aloud. */
export function formatPgpFingerprint(fingerprint: string): string {
  const groups = fingerprint.match(/.{1,4}/g) ?? [];
  const half = groups.length / 2;
  return `${groups.slice(0, half).join(' ')}  ${groups.slice(half).join(' ')}`;
}
