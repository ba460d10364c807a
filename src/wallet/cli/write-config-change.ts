import type { CommandContext } from '../../cli/command-context.ts';
import { requireConfirmation } from '../../cli/confirm-setup-changes.ts';
import { type Config, configSchema } from '../../config/config.ts';
import { diffLines } from '../../core/documents/diff.ts';
import { MAX_DOCUMENT_BYTES, parseYamlDocument } from '../../core/documents/yaml.ts';
import { QuorateError } from '../../core/errors.ts';
import { rewriteFile } from '../../core/files/files.ts';

interface ConfigChange {
  /** The new text of quorate.yaml. */
  readonly text: string;
  readonly question: string;
  readonly yes: boolean;
  /** Runs after the confirmation. If it throws, the file is unchanged, so the command can be repeated. */
  readonly beforeWrite?: () => Promise<void>;
}

/**
 * Shows a change to quorate.yaml, and writes it after confirmation. Never writes a file that quorate would refuse.
 * @throws QuorateError `document-invalid`, and as `requireConfirmation`.
 */
export async function writeConfigChange(context: CommandContext, config: Config, change: ConfigChange): Promise<void> {
  const { text } = change;
  if (Buffer.byteLength(text) > MAX_DOCUMENT_BYTES) {
    throw new QuorateError(
      'document-invalid',
      `quorate.yaml was not changed: it would be larger than ${MAX_DOCUMENT_BYTES >> 10} KiB`,
      { hint: 'Move some wallets to a second file, which you select with --config, and run this command again.' },
    );
  }
  parseYamlDocument(text, configSchema, { file: `${config.file}, after this change,` });
  for (const line of diffLines(config.text, text)) context.output.say(line);
  await requireConfirmation(context, change.yes, change.question);
  await change.beforeWrite?.();
  await rewriteFile(config.file, text);
}
