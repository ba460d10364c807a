import { isQuorateError, type QuorateError } from '../../core/errors.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import type { ShareInput, SharePromptDetails } from '../people/participant-prompts.ts';
import {
  validateShareAgainstRoster,
  type ShareRosterMatch,
  type RejectedShareFingerprints,
  assertShareNotRejected,
} from '../../ceremony-protocol/roster/validate-share.ts';
import { parseShare, type Share } from '../../ceremony-protocol/shares/share.ts';

export interface SharePromptOptions {
  /**
   * Allows a share that is in no roster, or is of an older generation, after a typed confirmation. `doubted` allows it
   * only once the server has rejected shares that match the roster.
   */
  readonly unlistedShare: boolean | 'doubted';
  readonly roster?: CeremonyContext['roster'];
  /** Shares that match the roster, but have already caused an attempt to fail. */
  readonly dead?: RejectedShareFingerprints;
}

/** A share that may be sent to the server, with its roster match. The caller wipes it. */
export interface SubmittedShare {
  readonly share: Share;
  readonly admission: ShareRosterMatch;
}

/** Returns the share's custodian or, if the roster names none, its x-coordinate. */
export const nameShareHolder = ({ share, admission }: SubmittedShare): string => admission.holder ?? `x ${share.x}`;

export interface SharePrompt extends Omit<SharePromptDetails, 'cluster'> {
  /** Whether the only share of a 1 of 1 is expected, which has no x-coordinate. */
  readonly single: boolean;
  /** The x-coordinates of the shares that were already submitted. */
  readonly taken: ReadonlySet<string>;
}

/** Errors that end the prompt loop. After any other error, the custodian can enter another share. */
export const FATAL_ERROR_CODES = new Set<string>(['cancelled', 'bug', 'terminal-needed', 'deadline-passed']);

/**
 * Prompts until a valid share is entered; returns null if none is offered. Rejected input never leaves this machine.
 */
export async function promptForShare(
  run: CeremonyContext,
  question: SharePrompt,
  options: SharePromptOptions,
): Promise<SubmittedShare | null> {
  const { single, taken, ...request } = question;
  for (;;) {
    let input: ShareInput | null;
    try {
      input = await run.people.nextShare({ cluster: run.cluster.name, ...request });
    } catch (error) {
      // A missing file, or one that gpg cannot decrypt, is a user error like a mistyped share.
      if (!isQuorateError(error) || FATAL_ERROR_CODES.has(error.code)) throw error;
      await run.record({ event: 'share.refused', reason: error.code });
      await run.people.refused(error);
      continue;
    }
    if (input === null) return null;
    let share: Share | undefined;
    try {
      share = parseShare(input.text, { single });
      const admission = await validateOrConfirmShare(run, share, input, taken, options);
      assertShareNotRejected(admission, options.dead);
      return { share, admission };
    } catch (error) {
      share?.bytes.wipe();
      if (!isQuorateError(error) || FATAL_ERROR_CODES.has(error.code)) throw error;
      await run.record({ event: 'share.refused', who: input.who, reason: error.code });
      await run.people.refused(error);
    } finally {
      input.text.wipe();
    }
  }
}

async function validateOrConfirmShare(
  run: CeremonyContext,
  share: Share,
  input: ShareInput,
  taken: ReadonlySet<string>,
  { dead, roster, unlistedShare }: SharePromptOptions,
): Promise<ShareRosterMatch> {
  const rosterContext = {
    roster,
    others: run.otherRosters,
    expectedHolder: input.who,
    given: taken,
  };
  try {
    return validateShareAgainstRoster(share, rosterContext);
  } catch (error) {
    const overrulable = isQuorateError(error, 'share-unknown') || isQuorateError(error, 'share-generation');
    const allowed = unlistedShare === 'doubted' ? dead !== undefined && dead.size > 0 : unlistedShare;
    if (!overrulable || !allowed) throw error;
    await confirmUnlistedShare(run, share, input, error);
    return validateShareAgainstRoster(share, {
      ...rosterContext,
      overruled: new Set(['share-unknown', 'share-generation']),
    });
  }
}

async function confirmUnlistedShare(
  run: CeremonyContext,
  share: Share,
  input: ShareInput,
  refusal: QuorateError,
): Promise<void> {
  run.people.say(refusal.message);
  const question = 'If it is wrong, all shares must be entered again.';
  if (!(await run.people.acceptException(question, 'unlisted'))) throw refusal;
  await run.record({
    event: 'exception',
    expected: 'a share that the roster lists as current',
    happened: `${refusal.code}: a share with x-coordinate ${share.x}`,
    decision: 'submitted to the peers despite the roster, after a typed confirmation',
    by: input.who ?? 'administrator',
  });
}
