import { Visitor } from 'rolldown/utils';
import { expect, it } from 'vitest';
import { entryOf } from './commands.ts';
import { parse, trackedFiles } from './source-tree.ts';

/** Options that every command has. */
const GLOBAL_OPTIONS = new Set(['format', 'config', 'help']);
/** Stands for an expression in a template. */
const VALUE = 'VALUE';

/** `quorate`, its command words, and the options and placeholders up to the end of the clause. */
const COMMAND_LINE =
  /(?<![\w/.-])quorate((?: (?!quorate |or |and )[a-z][a-z-]*)+)((?: (?!quorate |-- )[^\s|;()`]*[^\s|;()`.,:])*)/g;

function listTexts(path: string): string[] {
  const texts: string[] = [];
  new Visitor({
    Literal: ({ value }) => {
      if (typeof value === 'string') texts.push(value);
    },
    TemplateLiteral: ({ quasis }) => {
      texts.push(quasis.map(({ value }) => value.cooked).join(VALUE));
    },
  }).visit(parse(path).program);
  return texts;
}

/** Checks the command lines in a message. Prose that starts with the product's name has no options, and passes. */
async function findProblems(text: string): Promise<string[]> {
  const problems: string[] = [];
  for (const { 1: name = '', 2: tail = '', index } of text.matchAll(COMMAND_LINE)) {
    const words = name.trim().split(' ');
    const options = [...tail.matchAll(/ --([a-z][a-z-]*)/g)].map(([, option = '']) => option);
    const { entry, rest = [] } = entryOf(words) ?? {};
    if (entry === undefined) {
      const isCommandLine = text[index - 1] === '`' || tail.startsWith(' --');
      const isInGroup = entryOf(words.slice(0, 1)) !== undefined;
      if (words[0] !== 'help' && (isInGroup || (isCommandLine && words.length <= 2)))
        problems.push(`no command${name}`);
      continue;
    }
    // Further words make it a sentence, whose options may be those of another command.
    if (entry.load === undefined || rest.length > 1) continue;
    const { command } = await entry.load();
    const unknown = options.filter((option) => !GLOBAL_OPTIONS.has(option) && !Object.hasOwn(command.options, option));
    problems.push(...unknown.map((option) => `quorate${name} has no option --${option}`));
  }
  return problems;
}

it('names only commands and options that exist, in every message', async () => {
  const problems: string[] = [];
  for (const path of trackedFiles().filter((one) => /^src\/.*\.ts$/.test(one))) {
    for (const text of listTexts(path)) problems.push(...(await findProblems(text)).map((one) => `${path}: ${one}`));
  }
  expect(problems).toEqual([]);
});

it.each([
  ['Run quorate unseal --peer VALUE --force.', ['quorate unseal has no option --force']],
  ['Then: quorate ceremony continue DIR', ['no command ceremony continue']],
  ['Use `quorate reboot`.', ['no command reboot']],
  ['quorate then asks again; quorate status shows why.', []],
])('checks the hint %j', async (text, problems) => {
  expect(await findProblems(text)).toEqual(problems);
});
