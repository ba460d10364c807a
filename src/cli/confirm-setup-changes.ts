import type { CommandContext } from './command-context.ts';
import { QuorateError } from '../core/errors.ts';
import type { ResourceChange } from '../vault/setup/diff.ts';

/** Renders a change as its path followed by the added and removed lines. */
export function renderChange({ output }: CommandContext, { resource, state, lines }: ResourceChange): string[] {
  const { paint } = output;
  const colour = (line: string): string => (line.startsWith('+') ? paint.good(line) : paint.bad(line));
  return [paint.strong(`${resource.path} (${state})`), ...lines.map((line) => `  ${colour(line)}`)];
}

/** Summarises the result of a setup in one line. With `isPartial`, the server may have resources that the file lacks. */
export function summariseChanges(
  { output }: CommandContext,
  {
    differing,
    all,
    applied,
    isPartial,
  }: { readonly differing: number; readonly all: number; readonly applied: boolean; readonly isPartial: boolean },
): string {
  const { paint } = output;
  if (differing === 0 && isPartial) return paint.warn(`The ${all} resources in the file match the server.`);
  if (differing === 0) return paint.good(`The server matches the file (${all} resources compared).`);
  const count = `${differing} of ${all}`;
  return applied ? paint.good(`Changed and verified ${count} resources.`) : paint.bad(`${count} resources differ.`);
}

/** @throws QuorateError `cancelled` if the answer is no, `terminal-needed` if there is no terminal to ask on. */
export async function requireConfirmation(
  context: CommandContext,
  yes: boolean,
  question: string,
  cancelMessage = 'nothing was changed',
): Promise<void> {
  if (yes || (await context.prompts.confirm(question, { instead: '--yes' }))) return;
  throw new QuorateError('cancelled', cancelMessage);
}
