/** Detection of shares and tokens: by broad heuristics in free text, and by their exact formats in paths. */

/** 32 bytes or more. */
const HEXADECIMAL = /[0-9a-f]{64}/i;
const PADDED_BASE64_KEY = /(?<![A-Za-z0-9+/])[A-Za-z0-9+/]{43}=/;
const VAULT_TOKEN = /\bhv[sbr]\.[\w-]{20}/i;
/**
 * An OpenBao token. Host names (`vault-b.production-eu-west-1`) look similar, but have a dash and no capital letter,
 * which is rare in a random token.
 */
const TOKEN = /\b[sbr]\.(?=[\w-]*[A-Z])[\w-]{20}|\b[SBR]\.[\w-]{20}|(?<![\w-])[sbr]\.\w{20}/;
/** The base64 length of 33 bytes (a share) or of 32 padded bytes. It resembles a path without dots or dashes. */
const BASE64_SHARE_LENGTH = 44;
const LONG_WORD = /[A-Za-z0-9+/]{43,}[A-Za-z0-9+/=]/g;
const WORDS = /[A-Z]?[a-z]{3,}/g;
/** Only 1 in 100,000 random 44-character strings has this many characters in word-like runs. */
const MAX_CHARACTERS_IN_WORDS = 33;
/**
 * A Vault token, a token of 24 letters and digits, or a longer base64 batch token. Each must contain a capital letter.
 */
const WHOLE_TOKEN =
  /(?<![A-Za-z0-9])(?:hv[sbr]\.(?=[\w-]{0,23}[A-Z])[\w-]{20}|[sbr]\.(?=[a-z0-9]{0,23}[A-Z])(?=[A-Z0-9]{0,23}[a-z])[A-Za-z0-9]{24}|[sbr]\.(?=[\w-]{0,59}[A-Z])[\w-]{60})/;
const ADDRESS = /\b(?:https?|unix):\/\/[^\s"'<>]+/g;

/**
 * Reports whether `text` may contain a share or token. Prefers false positives, because records are widely read. Base64
 * is distinguished from a path by what 44 random characters almost certainly have: both cases, a digit or a plus, few
 * slashes and few words. URLs are checked with `pathContainsSecret`.
 */
export function mayContainSecret(text: string): boolean {
  if ((text.match(ADDRESS) ?? []).some(pathContainsSecret)) return true;
  const rest = text.replaceAll(ADDRESS, ' ; ');
  if (HEXADECIMAL.test(rest) || HEXADECIMAL.test(rest.replaceAll(/[\s:-]/g, ''))) return true;
  if (PADDED_BASE64_KEY.test(rest) || VAULT_TOKEN.test(rest) || TOKEN.test(rest)) return true;
  return (rest.match(LONG_WORD) ?? []).some(
    (word) => looksRandom(word) && someShareCandidate(word, ({ isNames }) => !isNames),
  );
}

/**
 * Reports whether a URL, API path or file path contains a whole token or share. Host, group and folder names may be
 * long without being secret, so only the exact formats match.
 */
export function pathContainsSecret(path: string): boolean {
  if (WHOLE_TOKEN.test(path) || HEXADECIMAL.test(path)) return true;
  return (path.match(LONG_WORD) ?? []).some((word) =>
    someShareCandidate(word, ({ text, isWhole, isNames }) => isWhole && !isNames && looksRandom(text)),
  );
}

/**
 * Reports whether a word starts like an OpenBao or Vault token: `s.`, `b.` or `r.`, optionally after `hv`, and then a
 * longer dotless run than host, role or key names have. Callers must not echo such a word.
 */
export const isTokenLike = (word: string): boolean => /^(?:hv)?[sbr]\.[\w-]{20}/i.test(word);

/** Matches a lease ID: `database/creds/read/` plus 24 characters is as long as a share in base64. */
const LEASE = /\/creds\//;

/**
 * Reports whether a command-line argument is a share (hexadecimal or base64) or token, or contains a private key. Lease
 * IDs and longer paths that contain a hash do not match.
 */
export const isSecretArgument = (word: string): boolean =>
  /-----BEGIN [A-Z0-9 ]*PRIVATE KEY|(?<![\w-])eyJ[\w-]{10,}\.eyJ[\w-]{10,}/.test(word) ||
  /^[0-9a-f]{48,}$/i.test(word) ||
  (isTokenLike(word) && (VAULT_TOKEN.test(word) || TOKEN.test(word))) ||
  (word.length <= BASE64_SHARE_LENGTH && !LEASE.test(word) && pathContainsSecret(word));

/** A path segment in lower case, upper case or camel case: `k8s`, `TLS`, `clientID`. */
const NAME_SEGMENT = /^[a-z0-9]*(?:[A-Z][a-z]{2,}[0-9]*)*[A-Z0-9]*$/;

/**
 * Replaces base64 shares that consist of whole path segments. A share may contain slashes, so its start can be
 * ambiguous: everything from the first match in a path to the last is replaced.
 */
export function replaceBase64Shares(text: string, replacement: string): string {
  return text.replaceAll(LONG_WORD, (word) => {
    const starts = [...iterateShareCandidates(word)]
      .filter(({ isWhole }) => isWhole)
      .filter(({ text: candidate, isNames }) => (!isNames && looksRandom(candidate)) || isHighlyIrregular(candidate))
      .filter(({ text: candidate }) => !LEASE.test(`/${candidate}`))
      .filter(({ text: candidate }) => !candidate.split('/').every((segment) => NAME_SEGMENT.test(segment)))
      .map(({ start }) => start);
    if (starts.length === 0) return word;
    const end = Math.max(...starts) + BASE64_SHARE_LENGTH;
    return `${word.slice(0, Math.min(...starts))}${replacement}${word.slice(end)}`;
  });
}

/** Patterns that can only be file content, even after it has been resolved as a path. */
const FILE_CONTENT_PATTERNS: readonly (readonly [shape: RegExp, name: string])[] = [
  [/-----BEGIN [A-Z0-9 ]*PRIVATE KEY/, 'a private key'],
  [/-----BEGIN [A-Z0-9 ]*CERTIFICATE/, 'a certificate'],
  // A PEM header, the same in base64 (as Kubernetes stores it), or a PEM body without its first and last line.
  [/-----BEGIN |LS0tLS1CRUdJTi|(?<![A-Za-z0-9+/])MII[A-Za-z0-9+/]{60}/, 'a key or a certificate'],
  [/(?<![\w-])eyJ[\w-]{10,}\.[\w-]*\.[\w-]*/, 'a JSON Web Token'],
  [/(?:^|\/)(?:hv)?[sbr]\.[\w-]{20,}$/i, 'a token'],
];

/** Reports whether `text` is a key, certificate or token rather than a file name. */
export const isInlineCredential = (text: string): boolean => FILE_CONTENT_PATTERNS.some(([shape]) => shape.test(text));

/**
 * Describes the kind of file content that was passed in place of a path, or returns undefined. Real file names can
 * match too, so call this only for paths that do not exist.
 */
export function detectFileContentGivenAsPath(path: string): string | undefined {
  const match = FILE_CONTENT_PATTERNS.find(([shape]) => shape.test(path));
  if (match !== undefined) return match[1];
  if (isSecretArgument(path) || pathContainsSecret(path)) return 'a value that looks like a share or a token';
  return /[\r\n]/.test(path) ? 'multi-line text' : undefined;
}

/** Reports whether a word has both cases, and no more slashes than random base64 would have. */
function looksRandom(word: string): boolean {
  const slashes = word.split('/').length - 1;
  const hasBothCases = /[a-z]/.test(word) && /[A-Z]/.test(word);
  return hasBothCases && slashes <= (/[0-9+]/.test(word) ? word.length / 7 : 1);
}

/** Patterns that are common in random base64 and rare in names, with their weights. Paths have more slashes. */
const IRREGULARITIES: readonly (readonly [pattern: RegExp, weight: number])[] = [
  [/[a-z0-9](?=[A-Z])|[0-9](?=[a-z])/g, 1],
  [/[jqxz+]/gi, 1],
  [/(?=[b-df-hj-np-tv-z]{4})/gi, 1],
  [/[+=]|\/(?=\/)/g, 2],
  [/\//g, -1],
];
/** Fewer than 1 in 10,000 paths of 44 characters that consist of identifiers and acronyms reach this score. */
const MIN_IRREGULARITY_SCORE = 15;

/** Recognises a share that by chance has no digit, many slashes or many word-like runs. */
const isHighlyIrregular = (text: string): boolean =>
  IRREGULARITIES.reduce((score, [pattern, weight]) => score + weight * (text.match(pattern)?.length ?? 0), 0) >=
  MIN_IRREGULARITY_SCORE;

/** A substring with the length of a base64 share. */
interface ShareCandidate {
  readonly text: string;
  readonly start: number;
  /** Whether it starts and ends at path segment boundaries. */
  readonly isWhole: boolean;
  /** Whether it consists mostly of word-like runs. */
  readonly isNames: boolean;
}

function someShareCandidate(word: string, predicate: (candidate: ShareCandidate) => boolean): boolean {
  for (const candidate of iterateShareCandidates(word)) if (predicate(candidate)) return true;
  return false;
}

function* iterateShareCandidates(word: string): Generator<ShareCandidate> {
  // Mask the word-like runs with NUL, which cannot occur in `word`.
  const words = word.replaceAll(WORDS, (one) => '\0'.repeat(one.length));
  for (let start = 0; start + BASE64_SHARE_LENGTH <= word.length; start += 1) {
    const end = start + BASE64_SHARE_LENGTH;
    const isNames = words.slice(start, end).split('\0').length > MAX_CHARACTERS_IN_WORDS;
    const isWhole = !/[^/]/.test(`${word[start - 1] ?? ''}${word[end] ?? ''}`);
    yield { text: word.slice(start, end), start, isWhole, isNames };
  }
}
