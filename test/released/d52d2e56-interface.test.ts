import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { describe, expect, expectTypeOf, it } from 'vitest';
import { parse } from 'yaml';
import { loadCeremonyScript } from '../../src/ceremony/engine/load-ceremony-script.ts';
import { loadConfig } from '../../src/config/config.ts';
import { loadDatabaseSetup } from '../../src/database/setup/schema.ts';
import * as library from '../../src/wallet/library/node.ts';
import { readTracked, trackedFiles } from '../structure/source-tree.ts';
import { at } from '../support/http.ts';
import { RELEASED, releasedJson } from '../support/released.ts';
import type * as Released from './d52d2e56/node.d.ts';

/** The names and keys that users of d52d2e56 have in their programs, workflows and YAML files. */

type Fields = Readonly<Record<string, unknown>>;

const FOLDER = join(RELEASED, 'd52d2e56');
const readReleased = (path: string): string => readFileSync(join(FOLDER, path), 'utf8');
const listKeys = (value: unknown): string[] => Object.keys(value ?? {});

describe('the package of d52d2e56', () => {
  const released = releasedJson('d52d2e56/package-interface.json') as {
    readonly bin: object;
    readonly exports: object;
    readonly node: readonly string[];
    readonly variables: readonly string[];
  };

  it('keeps its program and its exports', () => {
    const { bin, exports } = released;
    expect(JSON.parse(readTracked('package.json'))).toMatchObject({ bin, exports });
  });

  it('keeps the values of quorate/node', () => {
    expect(Object.keys(library)).toEqual(expect.arrayContaining([...released.node]));
  });

  // `npm run lint` checks these assertions.
  it('keeps the types of quorate/node', () => {
    expectTypeOf(library.readHandover).toExtend<typeof Released.readHandover>();
    expectTypeOf(library.writeShare).toExtend<typeof Released.writeShare>();
    expectTypeOf<library.Handover>().toExtend<Released.Handover>();
    expectTypeOf<library.EpochShare>().toExtend<Released.EpochShare>();
    expectTypeOf<library.NodeTls>().toExtend<Released.NodeTls>();
    expectTypeOf<Released.NewShare>().toExtend<library.NewShare>();
    expectTypeOf<Released.NodeErrorCode>().toExtend<library.NodeErrorCode>();
    expectTypeOf<keyof Released.NodeError>().toExtend<keyof library.NodeError>();
    expectTypeOf<ConstructorParameters<typeof Released.NodeError>>().toExtend<
      ConstructorParameters<typeof library.NodeError>
    >();
  });

  it('keeps its environment variables in the code', () => {
    const code = trackedFiles()
      .filter((path) => /^(?:src\/.*\.ts|bin\/quorate)$/.test(path))
      .map((path) => readTracked(path))
      .join('\n');
    // A quoted name, a property or a shell expansion. A mention in a message does not count.
    const isUsed = (name: string): boolean => new RegExp(`'${name}'|[{,] ${name}:|^ +${name}:`, 'm').test(code);
    expect(released.variables.filter((name) => !isUsed(name) && !code.includes(`\${${name}:-`))).toEqual([]);
  });
});

describe('the GitHub action of d52d2e56', () => {
  interface Action {
    readonly inputs: Readonly<Record<string, { readonly default?: string; readonly required?: boolean }>>;
    readonly outputs: object;
  }
  const released = parse(readReleased('action.yml')) as Action;
  const current = parse(readTracked('action.yml')) as Action;

  it('keeps its inputs and their defaults, and requires no input', () => {
    const listDefaults = ({ inputs }: Action): unknown[] =>
      Object.entries(inputs).map(([name, input]) => [name, input.default]);
    expect(listDefaults(current)).toEqual(expect.arrayContaining(listDefaults(released)));
    expect(Object.entries(current.inputs).filter(([, input]) => input.required === true)).toEqual([]);
  });

  it('keeps its outputs', () => {
    expect(Object.keys(current.outputs)).toEqual(expect.arrayContaining(Object.keys(released.outputs)));
  });
});

interface Schema {
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly additionalProperties?: Schema | boolean;
  readonly items?: Schema;
  readonly anyOf?: readonly Schema[];
  readonly oneOf?: readonly Schema[];
  readonly allOf?: readonly Schema[];
  readonly if?: Schema;
  readonly then?: Schema;
  readonly enum?: readonly unknown[];
  readonly const?: unknown;
}

/** Lists the keys and the enumerated values that a JSON Schema accepts, such as `.wallets.*.backup="none"`. */
function listAccepted(schema: Schema | boolean | undefined, path = ''): readonly string[] {
  if (typeof schema !== 'object') return [];
  const { properties = {}, anyOf = [], oneOf = [], allOf = [] } = schema;
  const values = schema.enum ?? ('const' in schema ? [schema.const] : []);
  return [
    path,
    ...values.map((value) => `${path}=${JSON.stringify(value)}`),
    ...Object.entries(properties).flatMap(([key, child]) => listAccepted(child, `${path}.${key}`)),
    ...listAccepted(schema.additionalProperties, `${path}.*`),
    ...listAccepted(schema.items, `${path}[]`),
    ...[...anyOf, ...oneOf, ...allOf].flatMap((option) => listAccepted(option, path)),
    ...listAccepted(schema.then, `${path}(${String(schema.if?.properties?.['ceremony']?.const)})`),
  ];
}

describe('the YAML files of d52d2e56', () => {
  const listExamples = (kind: string): string[] =>
    readdirSync(join(FOLDER, 'manual')).flatMap((name) => (name.startsWith(`${kind}-`) ? [`manual/${name}`] : []));
  const templates = readdirSync(join(FOLDER, 'scripts')).map((name) => `scripts/${name}`);

  // test/structure/reference.test.ts checks that docs/schemas matches the code.
  it.each(['quorate', 'ceremony', 'plan', 'db-setup', 'access'])('keep every key of the %s schema', (name) => {
    const released = gunzipSync(readFileSync(join(FOLDER, `schemas/${name}.json.gz`))).toString();
    const current = new Set(listAccepted(JSON.parse(readTracked(`docs/schemas/${name}.json`)) as Schema));
    const accepted = listAccepted(JSON.parse(released) as Schema);
    expect(accepted.length).toBeGreaterThan(10);
    expect(accepted.filter((key) => !current.has(key))).toEqual([]);
  });

  it.each([...templates, ...listExamples('script')])('%s is loaded with its values', async (path) => {
    const { script } = await loadCeremonyScript(readReleased(path), path);
    // Loading normalises the key fingerprints in the omitted values.
    const { 'custodians': _custodians, 'root-token': _token, ...values } = parse(readReleased(path)) as Fields;
    expect(script).toMatchObject(values);
  });

  it.each(listExamples('config'))('%s is loaded with its clusters, wallets and exceptions', async (path) => {
    const outline = (config: unknown): unknown[] => [
      listKeys(at(config, 'clusters')),
      listKeys(at(config, 'wallets')).map((name) => [name, listKeys(at(config, 'wallets', name, 'nodes'))]),
      listKeys(at(config, 'watch', 'exceptions')),
    ];
    expect(outline(await loadConfig(join(FOLDER, path)))).toEqual(outline(parse(readReleased(path))));
  });

  it('configure Kubernetes, proxies and alert exceptions', async () => {
    const path = 'manual/config-optional-keys-1.yaml';
    const { clusters, watch } = await loadConfig(join(FOLDER, path));
    expect(clusters).toMatchObject(at(parse(readReleased(path)), 'clusters') as object);
    expect(watch.exceptions).toMatchObject([
      { path: ['sys/storage/raft/snapshot'], operation: ['read'], refused: false },
    ]);
  });

  it.each(listExamples('database'))('%s is loaded with its values', async (path) => {
    const { setup } = await loadDatabaseSetup(join(FOLDER, path));
    expect(setup).toMatchObject(parse(readReleased(path)) as Fields);
  });
});
