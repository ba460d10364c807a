import { QuorateError } from '../core/errors.ts';

/**
 * Parses an integer option.
 * @throws QuorateError `usage` if it is missing, malformed or below `min`.
 */
export function parseIntegerOption(text: string | undefined, option: string, min = 1): number {
  const number = Number(text);
  if (text !== undefined && /^\d{1,10}$/.test(text) && number >= min) return number;
  throw new QuorateError('usage', `${option} must be a whole number of at least ${min}`);
}
