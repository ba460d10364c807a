import { wrapLines } from '../../core/text-layout.ts';

/*
 * The blocks of a runbook. HTML comments, which a viewer hides, mark the sections and the operators' tasks for
 * `readRunbookSection`. Names and paths must pass through `code` or `plain` in text, and `quoteShellWord` in commands.
 */

export const OPERATOR_ACTIONS = [
  'start-empty',
  'restart',
  'reload',
  'add-to-listener',
  'add-to-top-level',
  'remove-setting',
] as const;
export type OperatorAction = (typeof OPERATOR_ACTIONS)[number];

const LINE_COLUMNS = 80;
/** Stands for a space in users' text until the lines are wrapped, so that no line starts inside such text. */
const UNBREAKABLE_SPACE = '\uE000';

const protect = (text: string): string =>
  text.replaceAll(/[\p{C}\u2028\u2029]/gu, '?').replaceAll(/\s/g, UNBREAKABLE_SPACE);
const wrap = (text: string, indent = ''): string =>
  wrapLines(text, LINE_COLUMNS, indent).join('\n').replaceAll(UNBREAKABLE_SPACE, ' ');

/** Renders users' text, such as a person's name, without any Markdown meaning. */
export const plain = (text: string): string => protect(text).replaceAll(/[\\`*_[\]<>&#|~!]/g, String.raw`\$&`);

/** Renders users' text as a code span, between more backticks than it contains in a row. */
export function code(text: string): string {
  const longestRun = Math.max(0, ...(text.match(/`+/g) ?? []).map(({ length }) => length));
  const ticks = '`'.repeat(longestRun + 1);
  return `${ticks}${protect(longestRun === 0 ? text : ` ${text} `)}${ticks}`;
}

export const paragraph = (...sentences: readonly string[]): string => wrap(sentences.join(' ').trim());

export const list = (items: readonly string[]): string =>
  items.map((item) => `- ${wrap(item, '  ').trimStart()}`).join('\n');

export const heading = (level: number, title: string, id?: string): string =>
  `${'#'.repeat(level)} ${title}${id === undefined ? '' : `\n\n<!-- section: ${id} -->`}`;

/** Renders shell commands. A command given as a list continues over several lines. */
export const commands = (...lines: readonly (string | readonly string[])[]): string =>
  ['```sh', ...lines.map((line) => [line].flat().join(' \\\n  ')), '```'].join('\n');

/** Renders a command that a threshold of custodians each run, with their own `SHARE_FILE`. */
export const custodianCommand = (line: string | readonly string[]): string =>
  `<!-- each custodian -->\n\n${commands(line)}`;

/** Renders a line for the servers' configuration, to which the following operator tasks refer. */
export const setting = (line: string): string => `\`\`\`hcl\n${line}\n\`\`\``;

/** Marks the task that the text before it describes. */
export const operatorTask = (action: OperatorAction, peers: readonly { readonly name: string }[]): string =>
  `<!-- operator: ${[action, ...peers.map(({ name }) => name)].join(' ')} -->`;
