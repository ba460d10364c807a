import { QuorateError } from './errors.ts';

const SECONDS_PER_UNIT: Readonly<Record<string, number>> = { s: 1, m: 60, h: 3600, d: 86_400 };

/** A duration: one or more numbers with units (`90s`, `15m`, `1h30m`). */
export const DURATION_PATTERN = /^(?:[0-9]{1,6}[dhms]){1,4}$/;

/** Converts a duration to seconds. Returns undefined unless it matches `DURATION_PATTERN`. */
export function parseDuration(text: string): number | undefined {
  if (!DURATION_PATTERN.test(text)) return undefined;
  let seconds = 0;
  for (const [, count = '', unit = ''] of text.matchAll(/([0-9]+)([dhms])/g))
    seconds += Number(count) * (SECONDS_PER_UNIT[unit] ?? 0);
  return seconds;
}

/**
 * Parses an option's value as a duration of at least `minSeconds` seconds.
 * @throws QuorateError `usage`, with `examples`.
 */
export function parseDurationOption(name: string, text: string, examples: string, minSeconds = 0): number {
  const seconds = parseDuration(text);
  if (seconds !== undefined && seconds >= minSeconds) return seconds;
  throw new QuorateError('usage', `--${name} must be a duration such as ${examples}`);
}

/** Formats seconds in the two largest non-zero units: `1h 30m`, `45s`, `0s`. */
export function formatDuration(seconds: number): string {
  let rest = Math.max(0, Math.round(seconds));
  const parts: string[] = [];
  for (const [unit, size] of Object.entries(SECONDS_PER_UNIT).toReversed()) {
    const count = Math.floor(rest / size);
    rest -= count * size;
    if (count > 0 && parts.length < 2) parts.push(`${count}${unit}`);
  }
  return parts.length === 0 ? '0s' : parts.join(' ');
}
