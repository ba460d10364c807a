import { PassThrough } from 'node:stream';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { runCommandLine } from '../../src/cli/command-line.ts';
import { defineCommand, type CommandTableEntry } from '../../src/cli/command.ts';

interface Taken {
  readonly values: object;
  readonly args: readonly string[];
  readonly format: string;
}

/** What `verb`, `runs`, and `group own`, which has formats of its own, are given by a command line. */
async function read(...argv: readonly string[]): Promise<Taken | undefined> {
  let taken: Taken | undefined;
  const common = {
    cluster: { value: 'NAME', formerly: 'site', description: 'one' },
    peer: { value: 'NAME', repeat: true, description: 'several' },
    yes: { description: 'a switch', short: 'y' },
  } as const;
  const entry = (options: object): CommandTableEntry => {
    const command = defineCommand({
      arguments: [
        { name: 'ONE', description: 'first' },
        { name: 'MORE', optional: true, variadic: true, description: 'the rest' },
      ],
      options: { ...common, ...options },
      examples: [],
      run: (context, values, args) => {
        taken = { values, args, format: context.output.format };
        return Promise.resolve(undefined);
      },
    });
    return { summary: 'a verb', load: () => Promise.resolve({ command }) };
  };
  const own = { format: { value: 'FORMAT', choices: ['json', 'env'], description: 'its own' } };
  const stream = new PassThrough();
  const table = {
    verb: entry({}),
    runs: { ...entry({}), failure: 125 },
    group: { summary: 'verbs', commands: { own: entry(own) } },
  };
  await runCommandLine(table, argv, {
    env: {},
    cwd: '/',
    stdin: stream as unknown as NodeJS.ReadStream,
    stdout: stream as unknown as NodeJS.WriteStream,
    stderr: stream as unknown as NodeJS.WriteStream,
    signal: new AbortController().signal,
  });
  return taken;
}

const words = (line: string): readonly string[] => line.split(' ');

describe('a command line', () => {
  it.each([
    ['verb x --cluster prod --yes', { cluster: 'prod', yes: true }],
    ['verb --cluster=a=b -y x', { cluster: 'a=b', yes: true }],
    ['verb --peer a x --peer=b', { peer: ['a', 'b'] }],
    ['verb x --site prod', { cluster: 'prod' }],
    ['verb x', {}],
  ])('%s: the options are by their long names', async (line, values) => {
    expect(await read(...words(line))).toEqual({ values, args: ['x'], format: 'table' });
  });

  it.each(['--format json verb x', 'verb --format=json x', '--format yaml verb x --format json'])(
    '%s: the options of every command stand anywhere',
    async (line) => {
      expect(await read(...words(line))).toEqual({ values: {}, args: ['x'], format: 'json' });
    },
  );

  it.each([
    ['group own x --format env', { format: 'env' }, 'table'],
    ['group own x --format json', {}, 'json'],
    ['--format json group own x', {}, 'json'],
  ])('%s: a command has formats of its own', async (line, values, format) => {
    expect(await read(...words(line))).toEqual({ values, args: ['x'], format });
  });

  it.each([
    ['runs x sh -c true', 125, 'Put -- before the program to run. See: quorate runs --help'],
    ['runs x -c -- sh', 125, 'See: quorate runs --help'],
    ['verb x sh -c true', 1, 'See: quorate verb --help'],
  ])('%s: an unknown option may be that of a program to run', async (line, exit, hint) => {
    await expect(read(...words(line))).rejects.toMatchObject({ code: 'usage', exit, hint });
  });

  it('leaves what follows -- to another program, whatever it looks like', async () => {
    const word = fc.oneof(
      fc.constantFrom(
        '--help',
        '-h',
        '-help',
        'help',
        '--',
        '--yes',
        '-y',
        '--format',
        'xml',
        '-address=x',
        'verb',
        '',
      ),
      fc.string(),
    );
    await fc.assert(
      fc.asyncProperty(fc.array(word, { minLength: 1 }), async (program) => {
        for (const verb of [['verb'], ['group', 'own']]) {
          const taken = await read(...verb, 'x', '--yes', '--', ...program);
          expect(taken).toEqual({ values: { yes: true }, args: ['x', ...program], format: 'table' });
        }
      }),
    );
  });
});
