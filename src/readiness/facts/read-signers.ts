import { createHash } from 'node:crypto';
import { readTextFile } from '../../core/files/files.ts';
import { normaliseSshKeyList } from '../../core/programs/ssh-files.ts';
import type { SignerEntry } from './facts.ts';

/** A line of an allowed signers file (ssh-keygen(1)): principals, options, key type and key. */
const ENTRY = /^\s*("[^"]*"|[^\s"#]\S*)(\s.*?)?\s(?:ssh|ecdsa|sk)-\S+\s+(AAAA[A-Za-z0-9+/]+=*)/;
const VALID_BEFORE = /\bvalid-before="?(\d{4})(\d\d)(\d\d)(?:(\d\d)(\d\d))?/i;

/**
 * Lists the entries of an allowed signers file. ssh-keygen can look an entry up only by a signature.
 * @throws QuorateError `file-missing`, `file-invalid`.
 */
export async function readSignerEntries(file: string): Promise<readonly SignerEntry[]> {
  return parseSignerEntries(await readTextFile(file), file);
}

export function parseSignerEntries(text: string, file: string): readonly SignerEntry[] {
  return normaliseSshKeyList(text)
    .split(/\r\n|\r|\n/)
    .flatMap((line, index) => {
      const [, principals, options = '', key] = ENTRY.exec(line) ?? [];
      if (principals === undefined || key === undefined) return [];
      const digest = createHash('sha256').update(Buffer.from(key, 'base64')).digest('base64');
      const [, year, month, day, hour = '00', minute = '00'] = VALID_BEFORE.exec(options) ?? [];
      return {
        file,
        line: index + 1,
        principals: principals.replaceAll('"', '').split(','),
        fingerprint: `SHA256:${digest.replace(/=+$/, '')}`,
        validBeforeMs: Date.parse(`${year}-${month}-${day}T${hour}:${minute}Z`) || undefined,
      };
    });
}
