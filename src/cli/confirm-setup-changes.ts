import type { CommandContext } from './command-context.ts';
import { QuorateError } from '../core/errors.ts';
import type { ResourceChange } from '../vault/setup/diff.ts';

/** A change as people read it: what it is about, and every line that goes or comes. */
export function renderChange({ output }: CommandContext, { resource, state, lines }: ResourceChange): string[] {
  const { paint } = output;
  const colour = (line: string): string => (line.startsWith('+') ? paint.good(line) : paint.bad(line));
  return [paint.strong(`${resource.path} (${state})`), ...lines.map((line) => `  ${colour(line)}`)];
}

/** How a setup ended, in one line. */
export function summariseChanges(
  { output }: CommandContext,
  { differing, all, applied }: { readonly differing: number; readonly all: number; readonly applied: boolean },
): string {
  const { paint } = output;
  if (differing === 0) return paint.good(`The server matches the file (${all} resources compared).`);
  const count = `${differing} of ${all}`;
  return applied ? paint.good(`Changed and verified ${count} resources.`) : paint.bad(`${count} resources differ.`);
}

/** @throws QuorateError `cancelled` when the answer is no, `terminal-needed` where nobody can be asked. */
export async function requireConfirmation(
  context: CommandContext,
  yes: boolean,
  question: string,
  refused = 'nothing was changed',
): Promise<void> {
  if (yes || (await context.prompts.confirm(question, { instead: '--yes' }))) return;
  throw new QuorateError('cancelled', refused);
}
