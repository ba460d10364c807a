import { QuorateError } from '../../core/errors.ts';
import type { CeremonyContext } from './ceremony-kind.ts';
import type { ManualStep } from '../people/participant-prompts.ts';
import type { RecordLine, RecordEventByName } from '../record/events.ts';
import type { BaseCeremonyScript } from './ceremony-script-schema.ts';
import { omitUndefined } from '../../core/omit-undefined.ts';

/** What a script has people do before a step. */
type ScriptedManualStep = BaseCeremonyScript['people'][number];

/** Those that somebody left in the middle of. */
export function findUnrecordedManualSteps(
  acts: readonly ScriptedManualStep[],
  lines: readonly RecordLine[],
): readonly ScriptedManualStep[] {
  return acts.filter(({ say }) => !lines.some((line) => line.event === 'people' && line.say === say));
}

/** Has people do something and write something down, which the record keeps. */
export async function performManualStep(
  run: CeremonyContext,
  say: string,
  { fields = [], task, purpose }: Partial<Omit<ManualStep, 'say'>> & Pick<RecordEventByName<'people'>, 'purpose'> = {},
): Promise<Readonly<Record<string, string>>> {
  const written = await run.people.act({ say, fields, task });
  await run.record({ event: 'people', say, fields: { ...written }, ...omitUndefined({ purpose }) });
  return written;
}

/** Says something that the record keeps too. */
export async function recordAndShowNote(run: CeremonyContext, text: string): Promise<void> {
  await run.record({ event: 'note', text: text.slice(0, 390) });
  run.people.say(`  ${text}`);
}

/**
 * Has people do it, and records what they say. An objection stops the ceremony, unless somebody decides otherwise.
 * @throws QuorateError `cancelled`.
 */
export async function runScriptedManualSteps(
  run: CeremonyContext,
  script: BaseCeremonyScript,
  acts: readonly ScriptedManualStep[],
): Promise<void> {
  for (const { say, record } of acts) {
    const fields = await performManualStep(run, say, { fields: record });
    for (const field of record.filter(isPromptForObjections)) {
      const objection = (fields[field] ?? '').trim();
      if (!NO_OBJECTION.test(objection)) await resolveObjection(run, script, objection);
    }
  }
}

/** Whether a field to write down is for objections. */
export const isPromptForObjections = (field: string): boolean => /\bobjections?\b/i.test(field);

/** How people say that there is none; what is not understood is taken for an objection, and asked about. */
const NO_OBJECTION =
  /^(?:\W*|(?:no|none|nobody|nothing|nil|no one|n\/?a|0|without)(?: (?:objections?|objects|objected))?)[.!]?$/i;

const EXPECTED_ANSWER = 'no objection';
const MAX_DECISION_CHARS = 390;

/** The objection is read back. Without a typed yes, a reason and a name the ceremony stops, and can be resumed. */
async function resolveObjection(run: CeremonyContext, script: BaseCeremonyScript, objection: string): Promise<void> {
  const administrator = script.administrator?.name ?? 'the administrator';
  run.people.say(`An objection was made: “${objection}”`);
  run.people.say('The ceremony stops unless the objection is overruled, with a reason for the record.');
  if (await run.people.acceptException('The administrator overrules the objection.', 'overrule')) {
    const fields = await run.people.act({
      say: 'Read the objection aloud, and state why the ceremony continues.',
      fields: [REASON_FIELD, DECIDER_FIELD],
    });
    const [reason = '', who = ''] = [fields[REASON_FIELD]?.trim(), fields[DECIDER_FIELD]?.trim()];
    if (reason !== '') {
      const decision = `overruled: ${reason}`.slice(0, MAX_DECISION_CHARS);
      await run.record({
        event: 'exception',
        expected: EXPECTED_ANSWER,
        happened: objection,
        decision,
        by: who || administrator,
      });
      return;
    }
    run.people.say('No reason was given.');
  }
  const decision = 'the ceremony stops here';
  await run.record({ event: 'exception', expected: EXPECTED_ANSWER, happened: objection, decision, by: administrator });
  throw new QuorateError('cancelled', 'the ceremony was stopped by an objection before the step began');
}

const REASON_FIELD = 'reason';
const DECIDER_FIELD = 'who decides';
