/** What a share or a token looks like: in words of people and servers by a broad rule, in places by their exact shapes. */

/** 32 bytes or more. */
const HEXADECIMAL = /[0-9a-f]{64}/i;
const PADDED = /(?<![A-Za-z0-9+/])[A-Za-z0-9+/]{43}=/;
const VAULT_TOKEN = /\bhv[sbr]\.[\w-]{20}/i;
/**
 * A token of OpenBao. The name of a host (`vault-b.production-eu-west-1`) looks like one, but has a dash and no capital:
 * of random letters and digits hardly any are so.
 */
const TOKEN = /\b[sbr]\.(?=[\w-]*[A-Z])[\w-]{20}|\b[SBR]\.[\w-]{20}|(?<![\w-])[sbr]\.\w{20}/;
/** 33 bytes (a share) in base64, much like a path without dots or dashes; or 32, padded. */
const BASE64_SHARE_LENGTH = 44;
const LONG_WORD = /[A-Za-z0-9+/]{43,}[A-Za-z0-9+/=]/g;
const WORDS = /[A-Z]?[a-z]{3,}/g;
/** Of 44 random characters so many stand in words once in 100,000 times. */
const MAX_CHARACTERS_IN_WORDS = 33;
/** Vault's; a token of 24 letters and digits; a batch token, which is longer and in base64. None is without capitals. */
const WHOLE_TOKEN =
  /(?<![A-Za-z0-9])(?:hv[sbr]\.(?=[\w-]{0,23}[A-Z])[\w-]{20}|[sbr]\.(?=[a-z0-9]{0,23}[A-Z])(?=[A-Z0-9]{0,23}[a-z])[A-Za-z0-9]{24}|[sbr]\.(?=[\w-]{0,59}[A-Z])[\w-]{60})/;
const ADDRESS = /\b(?:https?|unix):\/\/[^\s"'<>]+/g;

/**
 * Whether `text` may hold a share or a token. It errs on the side of refusing: what goes into a record is read by many.
 * A base64 run is told from a path by what 44 random characters have with near certainty: both cases, a digit or a
 * plus, few slashes, and few words. Addresses in it are looked at as such.
 */
export function mayContainSecret(text: string): boolean {
  if ((text.match(ADDRESS) ?? []).some(pathContainsSecret)) return true;
  const rest = text.replaceAll(ADDRESS, ' ; ');
  if (HEXADECIMAL.test(rest) || HEXADECIMAL.test(rest.replaceAll(/[\s:-]/g, ''))) return true;
  if (PADDED.test(rest) || VAULT_TOKEN.test(rest) || TOKEN.test(rest)) return true;
  return (rest.match(LONG_WORD) ?? []).some((word) => isMixed(word) && anyStretch(word, ({ isNames }) => !isNames));
}

/**
 * Whether an address, an API path or the path of a file holds a whole token or a whole share. Names of hosts, groups
 * and folders may be long, and are no secrets: only the exact shapes are refused.
 */
export function pathContainsSecret(place: string): boolean {
  if (WHOLE_TOKEN.test(place) || HEXADECIMAL.test(place)) return true;
  return (place.match(LONG_WORD) ?? []).some((word) =>
    anyStretch(word, ({ text, isWhole, isNames }) => isWhole && !isNames && isMixed(text)),
  );
}

/**
 * Whether a word begins as a token of OpenBao or Vault does: `s.`, `b.` or `r.`, or the same after `hv`, and then what no
 * name of a host, a role or a key has so much of without a dot. Who finds one where it does not belong does not repeat it.
 */
export const isTokenLike = (word: string): boolean => /^(?:hv)?[sbr]\.[\w-]{20}/i.test(word);

/** `database/creds/read/` and 24 characters, which is as long as a share in base64. */
const LEASE = /\/creds\//;

/**
 * Whether a word of a command line is itself a share, in hexadecimal or base64, or a token, or holds a private key. A
 * longer path with a hash in it is none, nor is the id of a lease.
 */
export const isSecretArgument = (word: string): boolean =>
  /-----BEGIN [A-Z0-9 ]*PRIVATE KEY|(?<![\w-])eyJ[\w-]{10,}\.eyJ[\w-]{10,}/.test(word) ||
  /^[0-9a-f]{48,}$/i.test(word) ||
  (isTokenLike(word) && (VAULT_TOKEN.test(word) || TOKEN.test(word))) ||
  (word.length <= BASE64_SHARE_LENGTH && !LEASE.test(word) && pathContainsSecret(word));

/** What can only be the content of a file, however a path was made of it. */
const CONTENTS: readonly (readonly [shape: RegExp, name: string])[] = [
  [/-----BEGIN [A-Z0-9 ]*PRIVATE KEY/, 'a private key'],
  [/-----BEGIN [A-Z0-9 ]*CERTIFICATE/, 'a certificate'],
  // The second is the first in base64, as Kubernetes keeps it; the third the same without its first and last line.
  [/-----BEGIN |LS0tLS1CRUdJTi|(?<![A-Za-z0-9+/])MII[A-Za-z0-9+/]{60}/, 'a key or a certificate'],
  [/(?<![\w-])eyJ[\w-]{10,}\.[\w-]*\.[\w-]*/, 'a JSON Web Token'],
  [/(?:^|\/)(?:hv)?[sbr]\.[\w-]{20,}$/i, 'a token'],
];

/** Whether `text` is a key, a certificate or a token, which no file is called. */
export const isInlineCredential = (text: string): boolean => CONTENTS.some(([shape]) => shape.test(text));

/**
 * What is given where the path of a file belongs, by name, when it is the content of one. A name that a file really has
 * may look so too: ask only about what is not there.
 */
export function detectFileContentGivenAsPath(path: string): string | undefined {
  const known = CONTENTS.find(([shape]) => shape.test(path));
  if (known !== undefined) return known[1];
  if (isSecretArgument(path) || pathContainsSecret(path)) return 'a value that looks like a share or a token';
  return /[\r\n]/.test(path) ? 'multi-line text' : undefined;
}

/** Both cases, and no more slashes than random characters have. */
function isMixed(word: string): boolean {
  const slashes = word.split('/').length - 1;
  const cases = /[a-z]/.test(word) && /[A-Z]/.test(word);
  return cases && slashes <= (/[0-9+]/.test(word) ? word.length / 7 : 1);
}

/** As much of a word as a share is long. */
interface Stretch {
  readonly text: string;
  /** Neither begins nor ends within a part of a path. */
  readonly isWhole: boolean;
  /** Most of it stands in words. */
  readonly isNames: boolean;
}

function anyStretch(word: string, is: (stretch: Stretch) => boolean): boolean {
  // What stands in words, marked by a character that no word has.
  const words = word.replaceAll(WORDS, (one) => '\0'.repeat(one.length));
  for (let start = 0; start + BASE64_SHARE_LENGTH <= word.length; start += 1) {
    const end = start + BASE64_SHARE_LENGTH;
    const isNames = words.slice(start, end).split('\0').length > MAX_CHARACTERS_IN_WORDS;
    const isWhole = !/[^/]/.test(`${word[start - 1] ?? ''}${word[end] ?? ''}`);
    if (is({ text: word.slice(start, end), isWhole, isNames })) return true;
  }
  return false;
}
