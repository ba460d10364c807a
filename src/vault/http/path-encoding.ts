import { QuorateError } from '../../core/errors.ts';

/**
 * An API path (`sys/policies/acl/my policy`) as it is sent: each segment percent-encoded, so that `?`, `#`, `%`
 * and blanks are part of a name. A slash at the end stays. Segments `.` and `..`, empty ones and a slash at the
 * start are refused: servers resolve them, encoded or not, and would call something else.
 * @throws QuorateError `usage`.
 */
export function encodeApiPath(path: string): string {
  const segments = path.split('/');
  const last = segments.length - 1;
  return segments
    .map((segment, index) => {
      if (segment === '.' || segment === '..') throw invalidPathError('must not contain a . or .. segment');
      if (segment === '' && (index !== last || last === 0)) throw invalidPathError('must not contain an empty segment');
      return encodePathSegment(segment);
    })
    .join('/');
}

/** One name as a path segment: a slash in it is encoded too. */
export function encodePathSegment(segment: string): string {
  try {
    return encodeURIComponent(segment);
  } catch {
    throw invalidPathError('is not well-formed Unicode');
  }
}

/** `?a=b&c=d`, or nothing for no parameters. */
export function encodeQueryString(query: Readonly<Record<string, string>> = {}): string {
  const pairs = Object.entries(query).map(([key, value]) => `${encodePathSegment(key)}=${encodePathSegment(value)}`);
  return pairs.length === 0 ? '' : `?${pairs.join('&')}`;
}

function invalidPathError(what: string): QuorateError {
  return new QuorateError('usage', `an API path ${what}`, {
    hint: 'Names of mounts, policies and roles must not be . or .., and must not start or end with a slash.',
  });
}
