import { mkdtemp, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { readFileWithLimit } from '../files/files.ts';
import { UNICODE_SPACES, toUtf8 } from '../text-encoding.ts';

/*
 * ssh-keygen takes files only as OpenSSH writes them: a byte order mark, UTF-16 or a blank from a web page makes a good
 * signature bad. Of such files it gets a clean copy; none of them holds a secret.
 */

const SIGNATURE = /-----BEGIN SSH SIGNATURE-----[^]*?-----END SSH SIGNATURE-----/;
const SSH2 = /^---- BEGIN SSH2 PUBLIC KEY ----$([^]*?)^---- END SSH2 PUBLIC KEY ----$/m;

/** A list of keys: allowed signers, or revoked keys. Names are composed, as quorate gives them to ssh-keygen. */
export function normaliseSshKeyList(text: string): string {
  return text
    .replaceAll(UNICODE_SPACES, ' ')
    .replaceAll(/[\u201c-\u201f]/g, '"')
    .normalize('NFC');
}

/** The armoured signature alone, without a mail's quoting and Windows's line ends. */
export function normaliseSshSignature(text: string): string {
  const lines = text.split(/\r\n|\r|\n/).map((line) => line.replace(/^[>\s]+/, '').trimEnd());
  const [found] = SIGNATURE.exec(lines.join('\n')) ?? [];
  return found === undefined ? text : `${found}\n`;
}

/** A public key in one line, also where PuTTY has written it (RFC 4716). */
export function normaliseSshPublicKey(text: string): string {
  const lines = text.replaceAll(/\r\n?/g, '\n').replaceAll(/\\\n/g, '');
  const body = SSH2.exec(lines)?.[1]
    ?.replaceAll(/^[^\n:]+:.*$/gm, '')
    .replaceAll(/\s/g, '');
  if (body === undefined) return text;
  const blob = Buffer.from(body, 'base64');
  // The key begins with the name of its type, and that with its length.
  const type = blob.length < 4 ? '' : blob.subarray(4, 4 + blob.readUInt32BE()).toString('latin1');
  return `${type} ${body}\n`;
}

/** OpenSSH's, OpenSSL's and PuTTY's private keys: no copy is ever made of them. */
const PRIVATE = ['PRIVATE KEY', 'Private-Lines'];

/**
 * Calls `use` with `path`, or with a copy of what `clean` makes of its text where that is something else. What is no text,
 * cannot be read or is a private key stays as it is: ssh-keygen says what is wrong with it.
 */
export async function withNormalisedFile<T>(
  path: string,
  clean: (text: string) => string,
  use: (path: string) => Promise<T>,
): Promise<T> {
  const text = await cleaned(path, clean);
  if (text === undefined) return use(path);
  const folder = await mkdtemp(join(tmpdir(), 'quorate-ssh-'));
  try {
    const copy = join(folder, 'copy.pub');
    await writeFile(copy, text, { flag: 'wx', mode: 0o600 });
    return await use(copy);
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

/** Undefined when the file is fine as it is, or none that could be made so. */
async function cleaned(path: string, clean: (text: string) => string): Promise<string | undefined> {
  // A pipe can be read once only.
  const isFile = await stat(path).then(
    (found) => found.isFile(),
    () => false,
  );
  if (!isFile) return undefined;
  const bytes = await readFileWithLimit(path).catch(() => undefined);
  const utf8 = bytes === undefined ? undefined : utf8Of(bytes);
  try {
    if (bytes === undefined || utf8 === undefined || PRIVATE.some((word) => utf8.includes(word))) return undefined;
    const text = clean(utf8.toString());
    return Buffer.from(text).equals(bytes) ? undefined : text;
  } finally {
    bytes?.fill(0);
    utf8?.fill(0);
  }
}

function utf8Of(bytes: Uint8Array): Buffer | undefined {
  try {
    return Buffer.from(toUtf8(bytes, '').buffer);
  } catch {
    return undefined;
  }
}

/** What OpenSSH does not take in a private key, whose file it reads itself; undefined when it is none of that. */
export async function diagnoseSshPrivateKey(path: string): Promise<string | undefined> {
  const bytes = await readFileWithLimit(path).catch(() => undefined);
  if (bytes === undefined) return undefined;
  try {
    if (bytes[0] === 0xef || (bytes[0] ?? 0) >= 0xfe || bytes[1] === 0)
      return 'it was saved with a byte order mark or in UTF-16';
    if (!Buffer.from(bytes.buffer).includes('PRIVATE KEY-----')) return undefined;
    if (bytes.includes(0x0d)) return 'it has Windows line endings';
    return bytes.at(-1) === 0x0a ? undefined : 'it does not end with a newline';
  } finally {
    bytes.fill(0);
  }
}
