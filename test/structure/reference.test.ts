import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Ajv, type SchemaObject } from 'ajv';
import { describe, expect, it, onTestFinished } from 'vitest';
import { parse } from 'yaml';
import { renderCommandReference } from '../../bin/reference/command-reference.ts';
import { buildJsonSchemas } from '../../bin/reference/json-schemas.ts';
import { quorateHere } from '../support/quorate.ts';
import { examples } from './manual.ts';
import { readTracked, ROOT, trackedFiles } from './source-tree.ts';

const schemas = await buildJsonSchemas();
const ajv = new Ajv({ strict: false, validateFormats: false });
for (const [name, schema] of Object.entries(schemas)) ajv.addSchema(schema as SchemaObject, name);

function validate(schema: string, yaml: string): readonly string[] {
  if (ajv.validate(schema, parse(yaml))) return [];
  return (ajv.errors ?? []).map(({ instancePath, message = '' }) => `${instancePath} ${message}`);
}

describe('the generated files (`npm run docs` updates them)', () => {
  it('docs/commands.md is current', { timeout: 120_000 }, async () => {
    await expect(await renderCommandReference()).toMatchFileSnapshot(join(ROOT, 'docs/commands.md'));
  });

  it.each(Object.entries(schemas))('docs/schemas/%s.json is current', async (name, schema) => {
    await expect(`${JSON.stringify(schema, undefined, 2)}\n`).toMatchFileSnapshot(
      join(ROOT, `docs/schemas/${name}.json`),
    );
  });
});

describe('the JSON Schemas', () => {
  it.each(trackedFiles().filter((path) => path.startsWith('ceremonies/')))('accept %s', (path) => {
    expect(validate('ceremony', readTracked(path))).toEqual([]);
  });

  it.each([
    ['quorate', /^(clusters|wallets):/m],
    ['ceremony', /^ceremony:/m],
    ['db-setup', /^connection:/m],
    ['access', /^roles:/m],
  ])("accept the manual's examples of %s", (schema, pattern) => {
    const found = examples.filter(({ language, text }) => language === 'yaml' && pattern.test(text));
    const documents = found.filter(({ text }) => schema !== 'access' || !/^connection:/m.test(text));
    expect(documents).not.toEqual([]);
    expect(documents.flatMap(({ page, text }) => validate(schema, text).map((one) => `${page}: ${one}`))).toEqual([]);
  });

  it.each([
    ['quorate', '{ clusters: {}, polcy: {} }', 'additional properties'],
    ['quorate', 'clusters: { prod: { peers: [{ name: a, adress: x }] } }', "required property 'address'"],
    ['ceremony', 'ceremony: unsael', 'allowed values'],
    ['ceremony', `${readTracked('ceremonies/init.yaml')}\nsharez: 3`, 'additional properties'],
    ['plan', '[{ action: wirte, path: a }]', 'constant'],
  ])('report a mistake in a %s file (%#)', (schema, yaml, expected) => {
    expect(validate(schema, yaml).join('\n')).toContain(expected);
  });

  it('are named in the first line of a new script', async () => {
    const cwd = await mkdtemp(join(tmpdir(), 'quorate-schema-'));
    onTestFinished(() => rm(cwd, { recursive: true }));
    expect((await quorateHere(['ceremony', 'new', 'unseal'], { cwd })).status).toBe(0);
    const script = await readFile(join(cwd, 'unseal.yaml'), 'utf8');
    const [, url = ''] = /^# yaml-language-server: \$schema=(\S+)\n/.exec(script) ?? [];
    expect(JSON.parse(await readFile(new URL(url), 'utf8'))).toEqual(schemas['ceremony']);
  });
});
