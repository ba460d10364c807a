import { existsSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { COMMANDS } from '../../src/main/command-table.ts';
import { loadAccessSetupFile } from '../../src/access/setup-file-schema.ts';
import { loadDatabaseSetup } from '../../src/database/setup/schema.ts';
import { loadConfig } from '../../src/config/config.ts';
import { loadCeremonyScript } from '../../src/ceremony/engine/load-ceremony-script.ts';
import type { Command, OptionSpec, CommandTableEntry } from '../../src/cli/command.ts';
import { ERROR_CODES } from '../../src/core/errors.ts';
import { entryOf } from './commands.ts';
import { type Example, examples, PAGES, proseOf } from './manual.ts';
import { readTracked, ROOT, trackedFiles } from './source-tree.ts';

/** Options that every command has, with a value. */
const EVERYWHERE = new Set(['format', 'config']);
const WRONG_NUMBER = 'the wrong number of arguments';

/** The words of every `quorate ...` in a text of shell, comments left out. */
function commandsIn(text: string): string[][] {
  return text
    .replaceAll(/\\\n */g, '')
    .split('\n')
    .flatMap((line) =>
      line
        .replace(/(^|\s)#.*$/, '')
        .split(/[|;()]|&&/)
        .map((part) => [...part.matchAll(/"([^"]*)"|'([^']*)'|(\S+)/g)].map((match) => match.slice(1).join('')))
        .filter(([program]) => program === 'quorate')
        .map((words) => words.slice(1)),
    );
}

/** What people type in an example: all of a script, of a session what follows the prompt, of a CI job what it runs. */
const typed: Readonly<Record<string, (text: string) => string>> = {
  sh: (text) => text,
  console: (text) => [...text.matchAll(/^\$ (.*)$/gm)].map(([, line]) => line).join('\n'),
  yaml: (text) => text.replaceAll(/^ *(?:- )?(?:run: )?/gm, ''),
};

/** What is wrong with a command line by the command table; undefined when nothing is. */
async function fault(words: readonly string[]): Promise<string | undefined> {
  const [first = '', second = ''] = words;
  if (first === '--version') return undefined;
  const placeholder = /^[A-Z]*$/.test(second);
  if (first === 'help') return placeholder || entryOf(words.slice(1)) !== undefined ? undefined : 'no such command';
  const { entry, rest } = entryOf(words) ?? {};
  if (entry?.load === undefined || rest === undefined) return `no command ${first} ${second}`;
  const { command } = await entry.load();
  return wrongArguments(command, rest);
}

/** By its whole name, every command that does something. */
const leavesOf = (table: Readonly<Record<string, CommandTableEntry>>, before = ''): readonly string[] =>
  Object.entries(table).flatMap(([name, { commands: inner }]) =>
    inner === undefined ? [`${before}${name}`] : leavesOf(inner, `${before}${name} `),
  );

function wrongArguments(command: Command, words: readonly string[]): string | undefined {
  const positional: string[] = [];
  for (let index = 0; index < words.length; index += 1) {
    const word = words[index] ?? '';
    if (word === '--') {
      positional.push(...words.slice(index + 1));
      break;
    }
    if (word === '-' || !word.startsWith('-')) {
      positional.push(word);
      continue;
    }
    const long = Object.entries(command.options).find(([, { short }]) => `-${short ?? ''}` === word)?.[0];
    const name = long ?? word.slice(2);
    const option: OptionSpec | undefined = EVERYWHERE.has(name)
      ? { value: 'VALUE', description: '' }
      : command.options[name];
    if (option === undefined) return `no option ${word}`;
    if (option.value === undefined) continue;
    const value = words[(index += 1)];
    if (value === undefined) return `${word} without its value`;
    if (option.choices !== undefined && !option.choices.includes(value)) return `${word} does not take ${value}`;
  }
  const wanted = command.arguments ?? [];
  const least = wanted.filter(({ optional }) => optional !== true).length;
  const most = wanted.some(({ variadic }) => variadic === true) ? Infinity : wanted.length;
  return positional.length < least || positional.length > most ? WRONG_NUMBER : undefined;
}

const commands = examples.flatMap(({ page, language, text }) =>
  commandsIn(typed[language]?.(text) ?? '').map((words) => ({ page, words })),
);

describe('the manual', () => {
  it('shows commands as they are', async () => {
    expect(commands.length).toBeGreaterThan(80);
    const faults: string[] = [];
    for (const { page, words } of commands) {
      const found = await fault(words);
      if (found !== undefined) faults.push(`${page}: quorate ${words.join(' ')}: ${found}`);
    }
    expect(faults).toEqual([]);
  }, 120_000); // it loads every command

  it('names commands in its text that are there', async () => {
    const named = PAGES.flatMap((page) =>
      [...proseOf(page).matchAll(/`quorate ([a-z][^`]*)`/g)].map(([, line = '']) => ({ page, line })),
    );
    expect(named.length).toBeGreaterThan(20);
    const faults: string[] = [];
    for (const { page, line } of named) {
      if (entryOf(line.split(' '))?.entry.commands !== undefined) continue;
      const found = await fault(line.split(' '));
      if (found !== undefined && found !== WRONG_NUMBER) faults.push(`${page}: quorate ${line}: ${found}`);
    }
    expect(faults).toEqual([]);
  });

  it('shows every command, also outside the generated reference', () => {
    const isGuide = (page: string): boolean => page !== 'docs/commands.md';
    const shown = commands.filter(({ page }) => isGuide(page)).map(({ words }) => `${words.join(' ')} `);
    const text = PAGES.filter(isGuide).map(proseOf).join('\n');
    const isShown = (name: string): boolean =>
      shown.some((line) => line.startsWith(`${name} `)) || text.includes(`\`quorate ${name}`);
    expect(leavesOf(COMMANDS).filter((name) => !isShown(name))).toEqual([]);
  });

  it('shows scripts of package.json that are there', () => {
    const { scripts } = JSON.parse(readTracked('package.json')) as { scripts: Record<string, string> };
    const npm = ({ text }: Example): string[] =>
      [...text.matchAll(/^npm (?:run ([\w:]+)|(test))/gm)].map(([, run, test]) => run ?? test ?? '');
    const named = examples.flatMap(npm);
    expect(examples.filter(({ page }) => page === 'README.md').flatMap(npm)).toEqual(['rehearse', 'test']);
    expect(named.filter((name) => !Object.hasOwn(scripts, name))).toEqual([]);
  });

  it('shows documents that quorate takes', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'quorate-manual-'));
    const counts = { config: 0, script: 0, setup: 0, access: 0 };
    // Setups name them.
    await writeFile(join(folder, 'ca.pem'), '');
    await writeFile(join(folder, 'clients-ca.pem'), '-----BEGIN CERTIFICATE-----\n-----END CERTIFICATE-----\n');
    try {
      for (const { page, text } of examples.filter(({ language }) => language === 'yaml')) {
        const file = join(folder, `${page.replace('/', '-')}.yaml`);
        await writeFile(file, text);
        if (/^(clusters|wallets):/m.test(text)) {
          await loadConfig(file);
          counts.config += 1;
        } else if (/^ceremony:/m.test(text)) {
          await loadCeremonyScript(text, page);
          counts.script += 1;
        } else if (/^connection:/m.test(text)) {
          await loadDatabaseSetup(file);
          counts.setup += 1;
        } else if (/^roles:/m.test(text)) {
          await loadAccessSetupFile(file);
          counts.access += 1;
        }
      }
    } finally {
      await rm(folder, { recursive: true });
    }
    expect(counts.config).toBeGreaterThan(1);
    expect(counts.setup).toBeGreaterThan(1);
    expect(counts.access).toBeGreaterThan(0);
  });

  it('links to pages, files and headings that are there', () => {
    const links = PAGES.flatMap((page) =>
      [...proseOf(page).matchAll(/\]\(([^)\s]+)\)/g)]
        .map(([, to = '']) => to)
        .filter((to) => !/^[a-z]+:/.test(to))
        .map((to) => ({ page, to, path: to.startsWith('#') ? page : join(dirname(page), to.replace(/#.*/, '')) })),
    );
    expect(links.length).toBeGreaterThan(50);
    const broken = links.filter(({ to, path }) => {
      const [, heading] = to.split('#');
      return !existsSync(join(ROOT, path)) || (heading !== undefined && !anchorsOf(path).has(heading));
    });
    expect(broken.map(({ page, to }) => `${page}: ${to}`)).toEqual([]);
  });

  it('has every page in the README, in one of its links', () => {
    const readme = readTracked('README.md');
    expect(PAGES.filter((page) => page !== 'README.md' && !readme.includes(`](${page})`))).toEqual([]);
  });

  it('explains every error code, and no other', () => {
    const explained = [...readTracked('docs/exit-codes.md').matchAll(/^\| `([a-z-]+)` +\|/gm)].map(([, code]) => code);
    expect(explained.sort()).toEqual(Object.keys(ERROR_CODES).sort());
  });
});

/** The anchors that GitHub gives the headings of a page. */
function anchorsOf(path: string): ReadonlySet<string> {
  const headings = [...proseOf(path).matchAll(/^#+ (.*)$/gm)].map(([, title = '']) => title);
  return new Set(
    headings.map((title) =>
      title
        .toLowerCase()
        .replaceAll(/[^\p{L}\p{N}\s_-]/gu, '')
        .replaceAll(' ', '-'),
    ),
  );
}

describe('the words of a line', () => {
  it('would be found wrong', async () => {
    const [given = [], piped = []] = commandsIn('quorate status "a b" | quorate unseal --share-fd # quorate x');
    expect([given, piped]).toEqual([
      ['status', 'a b'],
      ['unseal', '--share-fd'],
    ]);
    expect(await fault(given)).toContain('number of arguments');
    expect(await fault(piped)).toContain('without its value');
    expect(await fault(['ceremony', 'nothing'])).toContain('no command');
    expect(await fault(['status', '--nothing'])).toContain('no option');
  });
});

describe('ceremonies/', () => {
  const files = trackedFiles().filter((path) => path.startsWith('ceremonies/'));

  it.each(files)('%s is a script that can be run', async (path) => {
    const { script } = await loadCeremonyScript(readTracked(path), path);
    const kind =
      path === 'ceremonies/remote-custodians.yaml' ? 'root-token' : path.slice('ceremonies/'.length, -'.yaml'.length);
    expect(script.ceremony).toBe(kind);
  });

  it('has scripts', () => {
    expect(files).toEqual(expect.arrayContaining(['ceremonies/init.yaml', 'ceremonies/unseal.yaml']));
  });
});
