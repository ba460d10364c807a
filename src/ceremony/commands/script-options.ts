import type { CommandContext } from '../../cli/command-context.ts';

/**
 * Warns about options that only apply to a generated script, because a script file overrides them. This is not an
 * error, so that command lines that repeat the script's settings keep working.
 */
export function warnAboutOptionsWithScript<V extends object>(
  { output }: Pick<CommandContext, 'output'>,
  file: string | undefined,
  values: V,
  names: readonly (keyof V & string)[],
): void {
  if (file === undefined) return;
  for (const name of names.filter((one) => values[one] !== undefined)) {
    output.warn(`--${name} is ignored: set it in the ceremony script`);
  }
}
