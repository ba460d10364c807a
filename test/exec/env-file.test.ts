import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseEnv } from 'node:util';
import fc from 'fast-check';
import { afterAll, describe, expect, it } from 'vitest';
import { readEnvFile } from '../../src/exec/env-file.ts';

const folder = mkdtempSync(join(tmpdir(), 'env-file-'));
const path = join(folder, '.env');
afterAll(() => {
  rmSync(folder, { recursive: true });
});

async function read(content: string | Uint8Array): Promise<{ variables: Record<string, string>; warnings: string[] }> {
  writeFileSync(path, content);
  const warnings: string[] = [];
  const variables = Object.fromEntries(await readEnvFile(path, (text) => warnings.push(text)));
  return { variables, warnings };
}

describe('a .env file', () => {
  it.each([
    [
      'A=postgres://app:{{ kv://secret/app#password }}@db/app # c',
      'postgres://app:{{ kv://secret/app#password }}@db/app',
    ],
    ['A=kv://secret/app#password', 'kv://secret/app#password'],
    ['A = kv://secret/app#password # comment', 'kv://secret/app#password'],
    [String.raw`A="{\"key\": \"#fff\"}" # "comment"`, '{"key": "#fff"}'],
    [String.raw`A="{\"key\": \"a\\nb\"}\n"`, '{"key": "a\\nb"}\n'],
    ['A="{\n  \\"key\\": \\"a\\"\n}"', '{\n  "key": "a"\n}'],
    ['A="C:\\folder\\"', 'C:\\folder\\'],
    [String.raw`A="\\host\share\\"`, String.raw`\\host\share\\`],
    ['export\tA=1', '1'],
    // parseEnv takes the next line as the value of the first, and the comment as a variable of the second.
    ['A= ', ''],
    ['A="1"\n  # C=3', '1'],
  ])('is read whole: %j', async (line, value) => {
    expect(await read(`${line}\nB="2"\n`)).toEqual({ variables: { A: value, B: '2' }, warnings: [] });
  });

  it.each([
    ['A=hunter#2', { A: 'hunter' }, '# starts a comment'],
    ['A=#hunter', { A: '' }, '# starts a comment'],
    ['A={"hunter": "a #2"}', { A: '{"hunter": "a' }, '# starts a comment'],
    ['A={{ kv://secret/app#a }}#hunter', { A: '{{ kv://secret/app#a }}' }, '# starts a comment'],
    ['A="hunter"2', { A: 'hunter' }, 'text after the closing quote'],
    [String.raw`A='hunter\'s'`, { A: 'hunter\\' }, 'text after the closing quote'],
    [String.raw`A="hunter\" #2"`, { A: 'hunter\\' }, 'may be an escaped quote'],
    ['A="hunter', { A: '"hunter' }, 'not closed'],
    ['A="hunter\nC="3"', { A: 'hunter\nC=' }, 'missing quote'],
    ['A=\u201chunter\u201d', { A: '\u201chunter\u201d' }, 'typographic quotes'],
    ['A: hunter', {}, 'ignored'],
    ['A: hunter=2', {}, 'ignored'],
    ['hunter', {}, 'ignored'],
    ['=hunter', {}, 'ignored'],
    ['set hunter=2', { 'set hunter': '2' }, 'the name contains'],
    ['FIRST=hunter', { FIRST: 'hunter' }, 'overrides the variable set on line 2'],
  ])('gets a warning with the line and without its text: %j', async (line, expected, reason) => {
    const { variables, warnings } = await read(`# comment\nFIRST='a\nb'\n${line}\nB=2\n`);
    expect(variables).toEqual({ FIRST: 'a\nb', B: '2', ...expected });
    expect(warnings).toEqual([expect.stringContaining(`${path}, line 4: `)]);
    expect(warnings[0]).toContain(reason);
    expect(warnings[0]).not.toContain('hunter');
  });

  it.each([
    ['a byte order mark', (text: string) => `\ufeff${text}`],
    ['CRLF', (text: string) => text.replaceAll('\n', '\r\n')],
    ['CR', (text: string) => text.replaceAll('\n', '\r')],
    ['UTF-16', (text: string) => Buffer.from(`\ufeff${text}`, 'utf16le')],
  ])('may have %s', async (_name, save) => {
    expect(await read(save('A=ü\nB="1\n2"\n'))).toEqual({ variables: { A: 'ü', B: '1\n2' }, warnings: [] });
  });

  it('is refused with a NUL character', async () => {
    await expect(read('A=1\nB=hunter\u00002')).rejects.toMatchObject({
      code: 'document-invalid',
      message: `${path}, line 2: a NUL character`,
    });
  });

  it('is refused above 1 MiB', async () => {
    await expect(read(`A=${'a'.repeat(1 << 20)}`)).rejects.toMatchObject({ code: 'file-invalid' });
  });

  it.each([' ', '\r', '{{ kv://', '{{ ', '"', '\\"', '\nA="\\"', "\nA='", ':'])(
    'takes linear time for %j',
    async (piece) => {
      const repeated = piece.repeat(300_000 / piece.length);
      const started = performance.now();
      await read(`a${repeated}a=a${repeated}a\nB="${repeated}a`);
      expect(performance.now() - started).toBeLessThan(4000);
    },
  );
});

describe('compared with parseEnv, which earlier versions used', () => {
  const textWithout = (excluded: string): fc.Arbitrary<string> => {
    const pieces = ['a', 'n', 'ü', ' ', '\t', '=', ':', '$', '\\', '#', '"', "'", '`', '\n', '{{ kv://a/b/c }}'];
    return fc.string({ unit: fc.constantFrom(...pieces.filter((piece) => !excluded.includes(piece))), maxLength: 8 });
  };
  const value = fc.oneof(
    textWithout('#\n').map((text) => `a${text}`),
    ...['"', "'", '`'].map((quote) => textWithout(quote).map((text) => `${quote}${text}${quote}`)),
  );
  const assignment = fc.tuple(
    fc.constantFrom('', 'export ', '  ', '\n', '# a="comment\n'),
    fc.constantFrom('=', ' = '),
    value,
    fc.constantFrom('', ' ', ' # comment'),
  );

  it('gives the same values for well-formed files', async () => {
    const file = fc.tuple(fc.array(assignment, { maxLength: 5 }), fc.constantFrom('\n', '\r\n'));
    await fc.assert(
      fc.asyncProperty(file, async ([assignments, lineEnd]) => {
        const lines = assignments.map(([before, ...after], index) => `${before}NAME_${index}${after.join('')}\n`);
        const text = `EMPTY=\n${lines.join('')}`.replaceAll('\n', lineEnd);
        const { variables, warnings } = await read(text);
        expect(variables).toEqual({ ...parseEnv(text) });
        if (!text.includes(String.raw`\"`)) expect(warnings).toEqual([]);
      }),
      { seed: 1, numRuns: 1000 },
    );
  });
});
