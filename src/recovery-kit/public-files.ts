import { X509Certificate } from 'node:crypto';
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { parseRoster } from '../ceremony-protocol/roster/roster.ts';
import type { Roster } from '../ceremony-protocol/roster/schema.ts';
import { extractCertificates } from '../core/certificates.ts';
import { QuorateError, rethrowUnexpected } from '../core/errors.ts';
import { readFileWithLimit, readTextFile } from '../core/files/files.ts';
import { normaliseSshKeyList } from '../core/programs/ssh-files.ts';
import type { SourceFile } from './portable-config.ts';

/*
 * Reads the public files that a kit holds. Keys and certificates are parsed and written again, so that a private key or
 * a note in the same file is left behind.
 */

export interface PublicFile {
  readonly content: string;
  /** The part of the content that a recovery depends on. */
  readonly essence: unknown;
  readonly roster?: Roster;
}

const SSH_PUBLIC_KEY = /^[^#].*?\b(?:ssh|ecdsa|sk)-\S+\s+AAAA[A-Za-z0-9+/]+=*/;

/** @throws QuorateError `file-missing`, `file-invalid`, `document-invalid`, `key-unusable`. */
export async function readPublicFile({ kind, source }: SourceFile): Promise<PublicFile> {
  if (kind === 'roster') {
    // Unchanged, because custodians sign a roster's bytes.
    const content = await readTextFile(source);
    const roster = parseRoster(content, source);
    const shares = roster.shares.map(({ holder, x, fingerprint, pgp, ssh }) => [holder, x, fingerprint, pgp, ssh]);
    return { content, roster, essence: [roster.generation, roster.threshold, roster.seal, shares] };
  }
  const content =
    kind === 'certificate'
      ? await readCertificatesOnly(source)
      : kind === 'signers'
        ? await readAllowedSigners(source)
        : (await readPgpPublicKey(source)).content;
  return { content, essence: content };
}

async function readCertificatesOnly(file: string): Promise<string> {
  const bytes = await readFileWithLimit(file);
  const blocks = extractCertificates(bytes);
  bytes.fill(0);
  try {
    const content = blocks.map((block) => new X509Certificate(block).toString()).join('');
    if (content !== '') return content;
  } catch {
    // Reported below.
  }
  throw new QuorateError('file-invalid', `${file} does not contain valid certificates`, {
    hint: 'Correct the file, or its path in quorate.yaml.',
  });
}

async function readAllowedSigners(file: string): Promise<string> {
  const lines = normaliseSshKeyList(await readTextFile(file)).split('\n');
  const signers = lines.flatMap((line) => SSH_PUBLIC_KEY.exec(line.trim()) ?? []);
  if (signers.length > 0) return `${signers.join('\n')}\n`;
  throw new QuorateError('file-invalid', `${file} lists no SSH public key`, {
    hint: 'Under readiness.signers in quorate.yaml, name only allowed signers files.',
  });
}

/** Accepts an expired key: its owner can still decrypt. */
async function readPgpPublicKey(file: string): Promise<{ readonly fingerprint: string; readonly content: string }> {
  const [{ readPublicKey }, bytes] = await Promise.all([import('../core/openpgp/keys.ts'), readFileWithLimit(file)]);
  try {
    const key = await readPublicKey(bytes);
    return { fingerprint: key.getFingerprint().toUpperCase(), content: key.armor() };
  } catch (error) {
    rethrowUnexpected(error);
    throw new QuorateError(error.code, `${file}: ${error.message}`, {
      hint: error.hint ?? 'Export the public key again.',
    });
  } finally {
    bytes.fill(0);
  }
}

/** Returns the armoured OpenPGP public keys in these folders, by fingerprint. An earlier folder takes precedence. */
export async function findPgpPublicKeys(folders: readonly string[]): Promise<ReadonlyMap<string, string>> {
  const keys = new Map<string, string>();
  for (const folder of new Set(folders)) {
    for (const name of (await readdir(folder).catch(() => [])).sort()) {
      const file = join(folder, name);
      // Reading a named pipe would block.
      if ((await stat(file).catch(() => undefined))?.isFile() !== true) continue;
      const key = await readPgpPublicKey(file).catch(rethrowUnexpected);
      if (key !== undefined && !keys.has(key.fingerprint)) keys.set(key.fingerprint, key.content);
    }
  }
  return keys;
}
