import type { CommandContext } from '../../../../src/cli/command-context.ts';
import { loadExternalPrograms } from '../../../../src/core/programs/external-programs.ts';
import { NO_PAINT } from '../../../support/paint.ts';

interface Captured {
  readonly context: CommandContext;
  readonly results: unknown[];
  readonly lines: string[];
}

/** What the commands on records use of a context, with everything that they print kept. */
export function capture(cwd: string): Captured {
  const results: unknown[] = [];
  const lines: string[] = [];
  const context = {
    env: process.env,
    cwd,
    prompts: { interactive: false },
    signal: new AbortController().signal,
    output: {
      format: 'table',
      paint: NO_PAINT,
      result: (value: unknown, table: () => readonly string[]) => {
        results.push(value);
        lines.push(...table());
      },
      say: () => undefined,
      warn: () => undefined,
      progress: <T>(_: string, work: (update: (text: string) => void) => Promise<T>) => work(() => undefined),
    },
    programs: () => loadExternalPrograms(process.env),
  };
  return { context: context as unknown as CommandContext, results, lines };
}
