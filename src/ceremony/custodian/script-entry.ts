import { renderYaml } from '../../core/documents/document.ts';

/** A custodian as a ceremony's script names one. */
export interface ScriptEntry {
  readonly name: string;
  readonly pgp: { readonly file: string; readonly fingerprint: string };
  readonly ssh: { readonly fingerprint: string };
}

/** Renders an entry, indented as the list `custodians:` is in the scripts of `ceremony new`. */
export function renderScriptEntry(entry: ScriptEntry): readonly string[] {
  const lines = renderYaml({ custodians: [entry] })
    .trimEnd()
    .split('\n');
  return lines.slice(lines.indexOf('custodians:') + 1);
}

/** `1F2E 77AB ...  ...`: groups of four, a wider gap in the middle, as people read it aloud. */
export function groupFingerprint(fingerprint: string): string {
  const groups = fingerprint.match(/.{1,4}/g) ?? [];
  const half = groups.length / 2;
  return `${groups.slice(0, half).join(' ')}  ${groups.slice(half).join(' ')}`;
}
