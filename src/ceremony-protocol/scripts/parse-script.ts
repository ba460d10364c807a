import * as v from 'valibot';
import { parseYamlDocument } from '../../core/documents/yaml.ts';
import { QuorateError } from '../../core/errors.ts';
import type { BaseCeremonyScript, ScriptFormat } from './common-fields.ts';

const scriptKindSchema = v.object({ ceremony: v.string() });

/** @throws QuorateError `document-invalid`. */
export function readScriptKind(text: string, file: string): string {
  return parseYamlDocument(text, scriptKindSchema, { file }).ceremony;
}

/**
 * Parses a script and validates it against its format.
 * @param findMoreProblems validations that need more than the format.
 * @throws QuorateError `document-invalid` listing every error.
 */
export function parseScript<S extends BaseCeremonyScript>(
  format: ScriptFormat<S>,
  text: string,
  file: string,
  findMoreProblems: (script: S) => readonly string[] = () => [],
): S {
  const script = parseYamlDocument(text, format.schema, { file });
  const problems = [...format.faults(script), ...findMoreProblems(script)];
  if (problems.length === 0) return script;
  throw new QuorateError('document-invalid', `${file} is not a valid ceremony script`, {
    faults: problems.map((message) => ({ message })),
    hint: 'Correct the ceremony script; nothing was changed.',
  });
}
