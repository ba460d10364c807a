import * as v from 'valibot';
import { type BaseCeremonyScript, restartCommandSchema } from '../../ceremony-protocol/scripts/common-fields.ts';
import { QuorateError } from '../../core/errors.ts';
import { findRecordedChecks, type RecordEvent, type RecordLine } from '../../record/events.ts';

/*
 * A restart command that is corrected on resume. The script file stays as it was reviewed, and its hash is still
 * checked. The correction is an exception in the record, which the report and `ceremony verify` point out.
 */

const RESTART_COMMAND_CHECK = 'restart-command';
const KINDS_WITH_RESTART_COMMAND: readonly string[] = ['restart', 'restore-snapshot'];

export const CORRECT_RESTART_COMMAND_HINT =
  'To correct the command, add --restart-command COMMAND to quorate ceremony resume.';

type Script = BaseCeremonyScript & { readonly 'restart-command'?: string | undefined };

/**
 * Validates `ceremony resume --restart-command` as a script's own command is validated.
 * @throws QuorateError `usage`, without the value.
 */
export function parseCorrectedRestartCommand(kind: string, text: string): string {
  if (!KINDS_WITH_RESTART_COMMAND.includes(kind)) {
    throw new QuorateError('usage', `a ${kind} ceremony has no restart command`, {
      hint: `Omit --restart-command. It applies to these ceremonies: ${KINDS_WITH_RESTART_COMMAND.join(', ')}.`,
    });
  }
  const result = v.safeParse(restartCommandSchema, text);
  if (result.success) return result.output;
  throw new QuorateError('usage', '--restart-command takes one line of 1 to 340 characters, without a share or token', {
    hint: 'Put a longer command in a shell script. The ceremony record quotes the command, so keep secrets out of it.',
  });
}

/** Returns the script with the record's latest corrected restart command, if there is one. */
export function applyCorrectedRestartCommand(script: Script, lines: readonly RecordLine[]): Script {
  const command = findRecordedChecks(lines, RESTART_COMMAND_CHECK).at(-1)?.facts?.['command'];
  return typeof command === 'string' ? { ...script, 'restart-command': command } : script;
}

/** Returns the events that record a correction; none if `command` is already in use. */
export function buildRestartCommandEvents(
  script: Script,
  lines: readonly RecordLine[],
  command: string | undefined,
): readonly RecordEvent[] {
  const previous = applyCorrectedRestartCommand(script, lines)['restart-command'];
  if (command === undefined || command === previous) return [];
  // The exception comes first, so that an interruption cannot leave a correction without it.
  return [
    {
      event: 'exception',
      expected: previous === undefined ? 'an operator restarts each peer' : `the restart command: ${previous}`,
      happened: 'the ceremony was resumed with --restart-command',
      decision: `continued with the restart command: ${command}`,
      by: script.administrator?.name ?? 'administrator',
    },
    {
      event: 'check',
      code: RESTART_COMMAND_CHECK,
      ok: true,
      finding: 'this restart command replaces the setting in the ceremony script',
      facts: { command },
    },
  ];
}
