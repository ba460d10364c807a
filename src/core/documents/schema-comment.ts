import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { PACKAGE_FOLDER } from '../package-info.ts';

/** The JSON Schemas in docs/schemas that generated files refer to. */
export type SchemaName = 'quorate' | 'ceremony';

/** Puts a first line above a YAML document that tells editors its JSON Schema, in this installation. */
export function addSchemaComment(yaml: string, schema: SchemaName): string {
  const url = pathToFileURL(join(PACKAGE_FOLDER, 'docs', 'schemas', `${schema}.json`));
  return `# yaml-language-server: $schema=${url.href}\n${yaml}`;
}
