import { QuorateError } from '../../core/errors.ts';

/**
 * Percent-encodes each segment of an API path, so that `?`, `#`, `%` and spaces are part of a name. Keeps a trailing
 * slash. Rejects `.`, `..`, empty segments and a leading slash: servers resolve them even when encoded, and would call
 * another endpoint.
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

/** Encodes a name as one path segment, including any slash in it. */
export function encodePathSegment(segment: string): string {
  try {
    return encodeURIComponent(segment);
  } catch {
    throw invalidPathError('is not well-formed Unicode');
  }
}

/** Encodes parameters as `?a=b&c=d`, or as an empty string if there are none. */
export function encodeQueryString(query: Readonly<Record<string, string>> = {}): string {
  const pairs = Object.entries(query).map(([key, value]) => `${encodePathSegment(key)}=${encodePathSegment(value)}`);
  return pairs.length === 0 ? '' : `?${pairs.join('&')}`;
}

function invalidPathError(problem: string): QuorateError {
  return new QuorateError('usage', `an API path ${problem}`, {
    hint: 'Names of mounts, policies and roles must not be . or .., and must not start or end with a slash.',
  });
}
