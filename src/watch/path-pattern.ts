import { escapeRegExp } from '../core/escape-regexp.ts';

/** Compiles paths as policies write them: `+` is one segment, and `*` any text. A leading slash is ignored. */
export function compilePathPatterns(paths: readonly string[]): RegExp {
  const sources = paths.map((path) =>
    path
      .replace(/^\//, '')
      .split('/')
      .map((segment) => (segment === '+' ? '[^/]+' : segment.split('*').map(escapeRegExp).join('.*')))
      .join('/'),
  );
  return new RegExp(`^(?:${sources.join('|')})$`, 's');
}
