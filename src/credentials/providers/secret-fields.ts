import { isUtf8 } from 'node:buffer';
import { join } from 'node:path';
import { QuorateError } from '../../core/errors.ts';
import type { CredentialHeldByProgram } from '../credential.ts';
import type { PrivateFolder } from '../private-temp-folder.ts';
import {
  deriveEnvVariableName,
  type SecretReference,
  type SecretFieldSelector,
  type EnvValueWithSecretReferences,
} from '../parse-secret-references.ts';

/** A secret's fields as text. Non-string values are encoded as JSON. */
export type SecretFields = ReadonlyMap<string, string>;

export const toSecretFields = (data: object): SecretFields =>
  new Map(
    Object.entries(data).map(([name, value]) => [name, typeof value === 'string' ? value : JSON.stringify(value)]),
  );

/** The selected values, by the name of their variable. */
export interface SelectedSecretFields {
  readonly variables: ReadonlyMap<string, string>;
  readonly files: ReadonlyMap<string, string | Uint8Array>;
  readonly secrets: readonly string[];
}

/**
 * Resolves selectors and templates to values. A later selector overrides an earlier one.
 * @throws QuorateError `server-error`, `usage`.
 */
export function selectSecretFields(
  selectors: readonly SecretFieldSelector[],
  templates: ReadonlyMap<string, EnvValueWithSecretReferences>,
  lookUp: (selector: SecretFieldSelector) => SecretFields,
): SelectedSecretFields {
  const variables = new Map<string, string>();
  const files = new Map<string, string | Uint8Array>();
  const secrets = new Set<string>();
  const read = (reference: SecretReference): string | Uint8Array => {
    const fields = lookUp(reference);
    const stored = fields.get(reference.field);
    if (stored === undefined) throw missingField(reference, [...fields.keys()]);
    const value = reference.isBase64 === true ? decodeBase64(reference, stored) : stored;
    for (const form of [stored, value]) if (typeof form === 'string') secrets.add(form);
    return value;
  };
  const readText = (reference: SecretReference): string => {
    const value = read(reference);
    if (typeof value === 'string') return value;
    throw new QuorateError('usage', `the field ${reference.field} of ${reference.path} decodes to binary data`, {
      hint: 'Pass the field in a file, with --kv-file or as=file.',
    });
  };

  for (const [name, parts] of templates) {
    variables.set(name, parts.map((part) => (typeof part === 'string' ? part : readText(part))).join(''));
  }
  for (const selector of selectors) {
    for (const field of selector.field === undefined ? lookUp(selector).keys() : [selector.field]) {
      const reference = { ...selector, field };
      const name = selector.name ?? deriveEnvVariableName(reference);
      if (selector.isFile === true) files.set(name, read(reference));
      else variables.set(name, readText(reference));
    }
  }
  return { variables, files, secrets: [...secrets] };
}

/** Accepts the standard and the URL-safe alphabet, with line breaks. @returns text if the result is UTF-8. */
function decodeBase64({ path, field }: SecretReference, text: string): string | Uint8Array {
  const encoded = text.replaceAll(/\s/g, '').replace(/={1,2}$/, '');
  // Buffer.from skips invalid characters without an error.
  if (/[^\w+/-]/.test(encoded) || encoded.length % 4 === 1) {
    throw new QuorateError('usage', `the field ${field} of ${path} is not base64`, {
      hint: 'Remove decode=base64.',
    });
  }
  const bytes = Buffer.from(encoded, 'base64');
  return isUtf8(bytes) ? bytes.toString() : bytes;
}

function missingField({ path, field }: SecretReference, fields: readonly string[]): QuorateError {
  return new QuorateError('server-error', `the secret ${path} has no field ${field}`, {
    hint: fields.length === 0 ? undefined : `Available fields: ${fields.slice(0, 10).join(', ')}.`,
  });
}

/** Returns a function that turns a selection into a credential's variables and files. Each selection reuses the paths. */
export function createSecretFieldExporter(
  folder: () => Promise<PrivateFolder>,
): (
  selection: SelectedSecretFields,
) => Promise<Pick<CredentialHeldByProgram, 'delivery' | 'variables' | 'secrets' | 'install'>> {
  let path: string | undefined;
  return async ({ variables, files, secrets }) => {
    if (files.size === 0) return { delivery: 'variables', variables, secrets };
    const parent = await folder();
    const reservedPath = (path ??= parent.reserve('secrets'));
    return {
      delivery: variables.size === 0 ? 'files' : 'variables',
      variables: new Map([...variables, ...[...files.keys()].map((name) => [name, join(reservedPath, name)] as const)]),
      secrets,
      install: () => parent.write(reservedPath, Object.fromEntries(files)),
    };
  };
}
