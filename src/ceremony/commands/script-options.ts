import { QuorateError } from '../../core/errors.ts';

/**
 * Refuses options that only apply to a generated script, because a script file would silently override them.
 * @throws QuorateError `usage`.
 */
export function assertNoOptionsWithScript<V extends object>(
  file: string | undefined,
  values: V,
  names: readonly (keyof V & string)[],
): void {
  const name = names.find((one) => values[one] !== undefined);
  if (file === undefined || name === undefined) return;
  throw new QuorateError('usage', `--${name} cannot be used with a ceremony script`, {
    hint: 'Put the setting in the ceremony script, so that it is reviewed.',
  });
}
