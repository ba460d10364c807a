import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { PACKAGE_FOLDER } from '../package-info.ts';

/** The JSON Schemas in docs/schemas that generated files refer to. */
export type SchemaName = 'quorate' | 'ceremony';

/** Prepends a comment that points editors to the document's JSON Schema in this installation. */
export function addSchemaComment(yaml: string, schema: SchemaName): string {
  const url = pathToFileURL(join(PACKAGE_FOLDER, 'docs', 'schemas', `${schema}.json`));
  return `# yaml-language-server: $schema=${url.href}\n${yaml}`;
}
