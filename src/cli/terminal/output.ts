import { stripVTControlCharacters } from 'node:util';
import { wrapWithHangingIndent } from '../../core/text-layout.ts';
import type { OutputFormat, CommandOutput, TextColours } from './terminal.ts';

/** The streams and settings that control how results and messages are printed. */
interface OutputSettings {
  readonly format: OutputFormat;
  readonly stdout: NodeJS.WriteStream;
  readonly stderr: NodeJS.WriteStream;
  readonly env: Readonly<Record<string, string | undefined>>;
}

const PLAIN: TextColours = {
  good: (text) => text,
  bad: (text) => text,
  warn: (text) => text,
  dim: (text) => text,
  strong: (text) => text,
};

/**
 * Whether colour may be used on `stream`: a terminal, `NO_COLOR` empty (no-color.org), not `TERM=dumb`.
 * chalk 6 ignores NO_COLOR (observed), so it is decided here, before chalk is loaded.
 */
export function isColourAllowed(stream: { readonly isTTY?: boolean }, env: OutputSettings['env']): boolean {
  if ((env['NO_COLOR'] ?? '') !== '') return false;
  return stream.isTTY === true && env['TERM'] !== 'dumb';
}

/** Creates a command's output. chalk is loaded only if colour is on, and ora only when a spinner is shown. */
export async function createOutput(settings: OutputSettings): Promise<CommandOutput> {
  const { format, stderr, env } = settings;
  const colour = isColourAllowed(stderr, env) && (format !== 'table' || isColourAllowed(settings.stdout, env));
  const paint = colour ? await loadColours() : PLAIN;
  // Some terminals, such as serial consoles, report a width of 0. A spinner would clear lines there endlessly.
  const useSpinner = stderr.isTTY && stderr.columns !== 0 && env['CI'] === undefined && env['TERM'] !== 'dumb';
  const toYaml = format === 'yaml' ? (await import('../../core/documents/yaml.ts')).renderYaml : String;
  const say = (line = ''): void => void stderr.write(`${line}\n`);
  return {
    format,
    paint,
    say,
    warn: (line) => {
      // Without a terminal, keep the warning on one line for logs.
      const prefix = `${paint.warn('warning')}  `;
      for (const one of stderr.isTTY ? wrapWithHangingIndent(prefix, line) : [`${prefix}${line}`]) say(one);
    },
    result: (value, table) => {
      // Access stdout only when there is a result: accessing the stream opens it, which takes time.
      const { stdout } = settings;
      // Some terminals report a width of 0.
      const width = (): number => (stdout.isTTY ? stdout.columns || 80 : Infinity);
      stdout.write(render(format, value, () => table(width()), toYaml));
    },
    event: (value, table) => {
      const { stdout } = settings;
      if (format === 'table' && stdout.isTTY) stdout.write(render(format, value, table, toYaml));
      else stdout.write(format === 'yaml' ? `---\n${toYaml(value)}` : `${JSON.stringify(value)}\n`);
    },
    progress: (title, work, { terminalOnly = false } = {}) =>
      useSpinner
        ? runWithSpinner(stderr, title, work)
        : runWithPlainProgress(terminalOnly ? () => undefined : say, title, work),
  };
}

function render(
  format: OutputFormat,
  value: unknown,
  table: () => readonly string[],
  toYaml: (value: unknown) => string,
): string {
  if (format === 'json') return `${JSON.stringify(value, null, 2)}\n`;
  if (format === 'yaml') return toYaml(JSON.parse(JSON.stringify(value)));
  const lines = table();
  return lines.length === 0 ? '' : `${lines.join('\n')}\n`;
}

async function loadColours(): Promise<TextColours> {
  const { Chalk } = await import('chalk');
  const chalk = new Chalk({ level: 1 });
  return {
    good: (text) => chalk.green(text),
    bad: (text) => chalk.red.bold(text),
    warn: (text) => chalk.yellow(text),
    dim: (text) => chalk.dim(text),
    strong: (text) => chalk.bold(text),
  };
}

async function runWithPlainProgress<T>(
  say: (line: string) => void,
  title: string,
  work: (update: (text: string) => void) => Promise<T>,
): Promise<T> {
  let last = title;
  say(`${title} ...`);
  return work((text) => {
    const plain = stripVTControlCharacters(text);
    if (plain !== last) say(`  ${plain}`);
    last = plain;
  });
}

async function runWithSpinner<T>(
  stream: NodeJS.WriteStream,
  title: string,
  work: (update: (text: string) => void) => Promise<T>,
): Promise<T> {
  const { default: ora } = await import('ora');
  // discardStdin would put the terminal into raw mode during a prompt that follows immediately.
  const spinner = ora({ text: title, stream, discardStdin: false }).start();
  try {
    return await work((text) => {
      spinner.text = text;
    });
  } finally {
    spinner.stop();
  }
}
