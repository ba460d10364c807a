import * as v from 'valibot';
import { parseYamlDocument } from '../../src/core/documents/yaml.ts';
import { readTracked } from '../structure/source-tree.ts';

const text = v.pipe(v.string(), v.minLength(1));
const name = v.pipe(v.string(), v.regex(/^[a-z][a-z0-9-]*$/));

/** GitHub's metadata syntax for a JavaScript action, as far as the simulated runner implements it. */
const actionSchema = v.strictObject({
  name: text,
  description: text,
  author: text,
  branding: v.strictObject({ icon: text, color: text }),
  inputs: v.record(name, v.strictObject({ description: text, default: v.optional(v.string()) })),
  outputs: v.record(name, v.strictObject({ description: text })),
  runs: v.strictObject({ 'using': v.literal('node24'), 'main': text, 'post': text, 'post-if': v.literal('always()') }),
});

export const ACTION = parseYamlDocument(readTracked('action.yml'), actionSchema, { file: 'action.yml' });

/** The variables in which the runner passes inputs: all of action.yml's, with their defaults. */
export function inputVariables(given: Readonly<Record<string, string>>): Record<string, string> {
  const unknown = Object.keys(given).filter((key) => !Object.hasOwn(ACTION.inputs, key));
  if (unknown.length > 0) throw new Error(`the action has no input ${unknown.join(', ')}`);
  return Object.fromEntries(
    Object.entries(ACTION.inputs).map(([key, input]) => [
      `INPUT_${key.toUpperCase()}`,
      given[key] ?? input.default ?? '',
    ]),
  );
}
