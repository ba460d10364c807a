import type { Roster, RosterEntry } from '../../ceremony-protocol/roster/schema.ts';
import type { CeremonyInvitation } from '../../ceremony-protocol/messages/invitation.ts';
import { RETIRE_OLD_SHARES_STEP } from '../../ceremony-protocol/messages/custodian-receipt.ts';
import type { RemoteScript } from '../../ceremony-protocol/scripts/remote-scripts.ts';

/**
 * Texts for a custodian's consent prompt. They are based on the task, which determines where the share goes, and never
 * on the step's title.
 */

/** The steps that test the new shares right before `RETIRE_OLD_SHARES_STEP`. */
const NEW_SHARE_TESTS = new Set(['cold', 'live']);
const MAX_LISTED_NAMES = 6;

export function formatNameList(names: readonly string[]): string {
  const rest = names.length - MAX_LISTED_NAMES;
  return rest > 1 ? `${names.slice(0, MAX_LISTED_NAMES).join(', ')} and ${rest} more` : names.join(', ');
}

export function findRosterEntryByCustodian(roster: Roster | undefined, holder: string): RosterEntry | undefined {
  return roster?.shares.find((entry) => entry.holder === holder);
}

/** Reports whether the invitation requests anything from this custodian. */
export function isCustodianInvited({ task, roster }: CeremonyInvitation, custodian: string): boolean {
  if (task.give === 'proof') return task.messages.some(({ holder }) => holder === custodian);
  return findRosterEntryByCustodian(roster, custodian) !== undefined;
}

/** Returns the purpose for which a share leaves the machine, or undefined if it stays there. */
export function describeWhyShareIsRequested({ task, step, namespace }: CeremonyInvitation): string | undefined {
  switch (task.give) {
    case 'unseal':
      return `to unseal ${namespace === undefined ? formatNameList(task.peers) : `the namespace ${namespace}`}`;
    case 'rotation':
      if (task.use === 'rotation') return 'to authorise the rotation';
      return step.id === RETIRE_OLD_SHARES_STEP ? 'to verify that it no longer works' : 'to test it in a drill';
    case 'verification':
      return 'to put the new shares into effect';
    case 'root-token':
      return 'to generate a root token';
    case 'nothing':
    case 'proof':
    case 'backup-piece':
      return undefined;
  }
}

/**
 * A rotation ends with two consecutive tests: the new shares work, and the old ones do not. One prompt covers both.
 * @returns the fingerprint of the old share, from the custodian's own roster, if this invitation is the first test.
 */
export function findOldShareFingerprint(
  invitation: CeremonyInvitation,
  script: RemoteScript,
  ownRoster: Roster | undefined,
  custodian: string,
): string | undefined {
  if (!NEW_SHARE_TESTS.has(invitation.step.id)) return undefined;
  if (!('custodians' in script) || script.ceremony === 'init') return undefined;
  const oldFingerprint = findRosterEntryByCustodian(ownRoster, custodian)?.fingerprint.sha256;
  return oldFingerprint === findRosterEntryByCustodian(invitation.roster, custodian)?.fingerprint.sha256
    ? undefined
    : oldFingerprint;
}

/** Reports whether the invitation is the second test, and requests exactly the old share that the prompt covered. */
export function isOldShareRejectionTest(
  { task, step, roster }: CeremonyInvitation,
  custodian: string,
  oldShare: string,
): boolean {
  const isDrill = task.give === 'rotation' && task.use === 'drill' && step.id === RETIRE_OLD_SHARES_STEP;
  return isDrill && findRosterEntryByCustodian(roster, custodian)?.fingerprint.sha256 === oldShare;
}
