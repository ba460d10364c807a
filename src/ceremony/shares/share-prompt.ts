import { isQuorateError, type QuorateError } from '../../core/errors.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import type { ShareInput, SharePromptDetails } from '../people/participant-prompts.ts';
import {
  validateShareAgainstRoster,
  type ShareRosterMatch,
  type RejectedShareFingerprints,
  assertShareNotRejected,
} from '../roster/validate-share.ts';
import { parseShare, type Share } from './share.ts';

export interface SharePromptOptions {
  /**
   * Lets a share through that is in no roster or of an older generation, after a typed confirmation: `doubted` only once
   * the server has refused shares that match the roster.
   */
  readonly unlistedShare: boolean | 'doubted';
  readonly roster?: CeremonyContext['roster'];
  /** Shares that match the roster, and have cost an attempt already. */
  readonly dead?: RejectedShareFingerprints;
}

/** A share that may be sent, and what the roster says of it. Whoever asked for it wipes it. */
export interface SubmittedShare {
  readonly share: Share;
  readonly admission: ShareRosterMatch;
}

export interface SharePrompt extends Omit<SharePromptDetails, 'cluster'> {
  /** The only share of a 1 of 1 is expected, which has no x-coordinate. */
  readonly single: boolean;
  /** x-coordinates whose shares would add nothing: they were given before. */
  readonly taken: ReadonlySet<string>;
}

/** What ends the asking; all else can be put right by giving another share. */
const FATAL_ERROR_CODES = new Set<string>(['cancelled', 'bug', 'terminal-needed', 'deadline-passed']);

/** Asks until somebody gives a share that may be sent, or nobody does. What is refused never leaves this machine. */
export async function promptForShare(
  run: CeremonyContext,
  question: SharePrompt,
  options: SharePromptOptions,
): Promise<SubmittedShare | null> {
  const { single, taken, ...request } = question;
  for (;;) {
    let answer: ShareInput | null;
    try {
      answer = await run.people.nextShare({ cluster: run.cluster.name, ...request });
    } catch (error) {
      // A file that is not there, or that gpg cannot decrypt, is a slip of the giver's like a mistyped share.
      if (!isQuorateError(error) || FATAL_ERROR_CODES.has(error.code)) throw error;
      await run.record({ event: 'share.refused', reason: error.code });
      await run.people.refused(error);
      continue;
    }
    if (answer === null) return null;
    let share: Share | undefined;
    try {
      share = parseShare(answer.text, { single });
      const admission = await admit(run, share, answer, taken, options);
      assertShareNotRejected(admission, options.dead);
      return { share, admission };
    } catch (error) {
      share?.bytes.wipe();
      if (!isQuorateError(error) || FATAL_ERROR_CODES.has(error.code)) throw error;
      await run.record({ event: 'share.refused', who: answer.who, reason: error.code });
      await run.people.refused(error);
    } finally {
      answer.text.wipe();
    }
  }
}

async function admit(
  run: CeremonyContext,
  share: Share,
  answer: ShareInput,
  taken: ReadonlySet<string>,
  { dead, roster, unlistedShare }: SharePromptOptions,
): Promise<ShareRosterMatch> {
  const known = {
    roster,
    others: run.otherRosters,
    expectedHolder: answer.who,
    given: taken,
  };
  try {
    return validateShareAgainstRoster(share, known);
  } catch (error) {
    const overrulable = isQuorateError(error, 'share-unknown') || isQuorateError(error, 'share-generation');
    const allowed = unlistedShare === 'doubted' ? dead !== undefined && dead.size > 0 : unlistedShare;
    if (!overrulable || !allowed) throw error;
    await confirmException(run, share, answer, error);
    return validateShareAgainstRoster(share, { ...known, overruled: new Set(['share-unknown', 'share-generation']) });
  }
}

async function confirmException(
  run: CeremonyContext,
  share: Share,
  answer: ShareInput,
  refusal: QuorateError,
): Promise<void> {
  run.people.say(refusal.message);
  const question = 'If it is wrong, all shares must be entered again.';
  if (!(await run.people.acceptException(question, 'unlisted'))) throw refusal;
  await run.record({
    event: 'exception',
    expected: 'a share that the roster lists as current',
    happened: `${refusal.code}: a share with x-coordinate ${share.x}`,
    decision: 'a confirmation was typed to submit the share to the peers anyway',
    by: answer.who ?? 'administrator',
  });
}
