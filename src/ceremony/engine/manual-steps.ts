import { QuorateError } from '../../core/errors.ts';
import type { CeremonyContext } from './ceremony-kind.ts';
import type { ManualStep } from '../people/participant-prompts.ts';
import { filterRecordLines, type RecordLine, type RecordEventByName } from '../../record/events.ts';
import type { BaseCeremonyScript } from '../../ceremony-protocol/scripts/common-fields.ts';
import { omitUndefined } from '../../core/omit-undefined.ts';

/** A manual step that a script requires before a ceremony step. */
type ScriptedManualStep = BaseCeremonyScript['people'][number];

/**
 * Returns the manual steps of ceremony step `step` that an earlier session did not record, or whose latest answers
 * contain an objection that was not overruled.
 */
export function findUnfinishedManualSteps(
  manualSteps: readonly ScriptedManualStep[],
  lines: readonly RecordLine[],
  step: string,
): readonly ScriptedManualStep[] {
  const performed = filterRecordLines(lines, 'people');
  return manualSteps.filter(({ say, record }) => {
    // Earlier releases recorded no step number for the manual steps of a skipped step.
    const latest = performed.findLast((line) => line.say === say && (line.step ?? step) === step);
    if (latest === undefined) return true;
    const end = performed.find(({ seq }) => seq > latest.seq)?.seq ?? Infinity;
    const overruled = filterRecordLines(lines, 'exception').filter(
      ({ seq, expected, decision }) =>
        seq > latest.seq && seq < end && expected === EXPECTED_ANSWER && decision.startsWith(OVERRULED_PREFIX),
    );
    return overruled.length < listObjections(record, latest.fields).length;
  });
}

/** Prompts the participants for a manual step, and records it with their answers. */
export async function performManualStep(
  run: CeremonyContext,
  say: string,
  { fields = [], task, purpose }: Partial<Omit<ManualStep, 'say'>> & Pick<RecordEventByName<'people'>, 'purpose'> = {},
): Promise<Readonly<Record<string, string>>> {
  const answers = await run.people.act({ say, fields, task });
  await run.record({ event: 'people', say, fields: { ...answers }, ...omitUndefined({ purpose }) });
  return answers;
}

/** Prints a note and adds it to the record. */
export async function recordAndShowNote(run: CeremonyContext, text: string): Promise<void> {
  await run.record({ event: 'note', text: text.slice(0, 390) });
  run.people.say(`  ${text}`);
}

/**
 * Prompts for each manual step and records the answers. An objection stops the ceremony unless it is overruled.
 * @throws QuorateError `cancelled`.
 */
export async function runScriptedManualSteps(
  run: CeremonyContext,
  script: BaseCeremonyScript,
  manualSteps: readonly ScriptedManualStep[],
): Promise<void> {
  for (const { say, record } of manualSteps) {
    const fields = await performManualStep(run, say, { fields: record });
    for (const objection of listObjections(record, fields)) await resolveObjection(run, script, objection);
  }
}

function listObjections(fields: readonly string[], answers: Readonly<Record<string, string>>): readonly string[] {
  return fields
    .filter(isPromptForObjections)
    .map((field) => (answers[field] ?? '').trim())
    .filter((answer) => !NO_OBJECTION.test(answer));
}

/** Reports whether a prompt's field asks for objections. */
export const isPromptForObjections = (field: string): boolean => /\bobjections?\b/i.test(field);

/** Answers that mean "no objection". Any other answer is treated as an objection, and the administrator is prompted. */
const NO_OBJECTION =
  /^(?:[\s\p{P}]*|(?:no|none|nobody|nothing|nil|no one|n\/?a|0|without)(?: (?:objections?|objects|objected))?)[.!]?$/iu;

const EXPECTED_ANSWER = 'no objection';
const OVERRULED_PREFIX = 'overruled: ';
const MAX_DECISION_CHARS = 390;

/**
 * Shows the objection and offers to overrule it, which needs a typed confirmation and a reason. Otherwise the ceremony
 * stops, and can be resumed.
 */
async function resolveObjection(run: CeremonyContext, script: BaseCeremonyScript, objection: string): Promise<void> {
  const administrator = script.administrator?.name ?? 'the administrator';
  run.people.say(`An objection was made: “${objection}”`);
  run.people.say('The ceremony stops unless the objection is overruled, with a reason for the record.');
  if (await run.people.acceptException('The administrator overrules the objection.', 'overrule')) {
    const fields = await run.people.act({
      say: 'Read the objection aloud, and state why the ceremony continues.',
      fields: [REASON_FIELD, DECIDER_FIELD],
    });
    const [reason = '', decider = ''] = [fields[REASON_FIELD]?.trim(), fields[DECIDER_FIELD]?.trim()];
    if (reason !== '') {
      const decision = `${OVERRULED_PREFIX}${reason}`.slice(0, MAX_DECISION_CHARS);
      await run.record({
        event: 'exception',
        expected: EXPECTED_ANSWER,
        happened: objection,
        decision,
        by: decider || administrator,
      });
      return;
    }
    run.people.say('No reason was given.');
  }
  const decision = 'the ceremony stops here';
  await run.record({ event: 'exception', expected: EXPECTED_ANSWER, happened: objection, decision, by: administrator });
  throw new QuorateError(
    'cancelled',
    "the ceremony was stopped by a participant's objection, before the next step began",
  );
}

const REASON_FIELD = 'reason';
const DECIDER_FIELD = 'who decides';
