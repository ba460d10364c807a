import { type JsonSchema, toJsonSchema } from '@valibot/to-json-schema';
import type * as v from 'valibot';
import { accessSetupFileSchema } from '../../src/access/setup-file-schema.ts';
import { listCeremonyKinds, loadCeremonyKind } from '../../src/ceremony/engine/ceremony-kind-registry.ts';
import { rootTokenPlanSchema } from '../../src/ceremony-protocol/scripts/root-token-plan-schema.ts';
import { configSchema } from '../../src/config/config.ts';
import { databaseSetupSchema } from '../../src/database/setup/schema.ts';

/** Editors get the structure. Checks that JSON Schema cannot express are left to quorate. */
const convert = (schema: v.GenericSchema): JsonSchema =>
  toJsonSchema(schema, { typeMode: 'input', errorMode: 'ignore' });

/** Builds the JSON Schemas of the files that users write, by their names in docs/schemas. */
export async function buildJsonSchemas(): Promise<Readonly<Record<string, JsonSchema>>> {
  return {
    'quorate': { title: 'quorate.yaml', ...convert(configSchema) },
    'ceremony': await buildCeremonySchema(),
    'plan': { title: 'Plan for quorate root-token', ...convert(rootTokenPlanSchema) },
    'db-setup': { title: 'File for quorate db setup', ...convert(databaseSetupSchema) },
    'access': { title: 'File for quorate access setup', ...convert(accessSetupFileSchema) },
  };
}

/** With `if` in place of `oneOf`, editors report only the errors of the kind that the script names. */
async function buildCeremonySchema(): Promise<JsonSchema> {
  const names = listCeremonyKinds().map(({ name }) => name);
  const cases = names.map(async (name): Promise<JsonSchema> => {
    const { $schema: _, ...schema } = convert((await loadCeremonyKind(name)).schema);
    return { if: { properties: { ceremony: { const: name } }, required: ['ceremony'] }, then: schema };
  });
  return {
    $schema: 'http://json-schema.org/draft-07/schema#',
    title: 'Ceremony script for quorate',
    type: 'object',
    properties: { ceremony: { enum: names } },
    required: ['ceremony'],
    allOf: await Promise.all(cases),
  };
}
