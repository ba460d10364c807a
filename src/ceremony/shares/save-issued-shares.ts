import { mkdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { QuorateError } from '../../core/errors.ts';
import { ignoreMissingFile, readFileWithLimit, replaceFile } from '../../core/files/files.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { filterRecordLines } from '../record/events.ts';
import { sha256 } from '../record/line-format.ts';

/**
 * What a server has issued to somebody, in binary form. An OpenPGP message starts with a packet of tag 1 (RFC 9580, section
 * 4.3), so its first byte is 0x84, 0x85, 0x86 or 0xc1. A share in clear would be 33 bytes; nothing of that size is a message.
 * @param hint what to do where it is no such message.
 * @throws QuorateError `server-response` then.
 */
export function decodeEncryptedShare(base64: string, who: string, hint: string): Uint8Array {
  const message = new Uint8Array(Buffer.from(base64, 'base64'));
  if (message.length > 64 && [0x84, 0x85, 0x86, 0xc1].includes(message[0] ?? 0)) return message;
  throw new QuorateError('server-response', `the server returned an unencrypted share or token for ${who}`, { hint });
}

interface IssuedFile {
  readonly who: string;
  readonly pgp: string | undefined;
  /** Below the ceremony's folder. */
  readonly file: string;
  readonly content: Uint8Array;
}

/**
 * Puts what was issued into a file each, so that it can be handed over on its own, and then records it. Each is there whole
 * or not at all, whenever this process ends; what is there and recorded already stays.
 */
export async function writeIssuedShareFiles(run: CeremonyContext, issued: readonly IssuedFile[]): Promise<void> {
  for (const { file, content } of issued) {
    const path = join(run.folder, file);
    await mkdir(dirname(path), { recursive: true, mode: 0o700 });
    const there = await ignoreMissingFile(readFileWithLimit(path));
    if (there === undefined || !Buffer.from(there).equals(content)) await replaceFile(path, content);
  }
  const known = new Set(filterRecordLines(run.events, 'share.issued').map(({ file }) => file));
  for (const { who, pgp, file, content } of issued) {
    if (!known.has(file)) await run.record({ event: 'share.issued', who, pgp, file, ciphertext: sha256(content) });
  }
}
