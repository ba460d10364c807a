import { join } from 'node:path';
import type { CommandContext } from '../../../cli/command-context.ts';
import { QuorateError } from '../../../core/errors.ts';
import { ignoreMissingFile, readTextFile } from '../../../core/files/files.ts';
import { wrapWithHangingIndent, formatRelativePath, wrapLines } from '../../../core/text-layout.ts';
import {
  type CeremonyInvitation,
  deriveVerificationWords,
  computeSessionDigest,
} from '../../../ceremony-protocol/messages/invitation.ts';
import type { Roster } from '../../../ceremony-protocol/roster/schema.ts';
import { showCeremonyScript, reviewScript } from './show-invitation.ts';
import type { CeremonyJoinContext } from './respond-to-ceremony-invitation.ts';
import { listCeremonyScriptCustodians } from '../../../ceremony-protocol/scripts/common-fields.ts';
import { findRosterEntryByCustodian } from '../../../ceremony-protocol/roster/roster.ts';
import type { ScriptReview } from '../../decision/facts.ts';
import { findReviewedScript } from '../../joining/review-script.ts';
import { resolveJoinedCeremonyFolder, saveJoinedCeremonyFile } from '../../store/joined-ceremonies.ts';

const CONFIRMED_FILE = 'confirmed';
const MAX_LISTED_PEERS = 6;
const ANSWERS = ['yes', 'no', 'script'];

/**
 * Shows a one-screen overview of the ceremony and asks the custodian to compare the verification words. A custodian who
 * rejoins is not asked again.
 * @throws QuorateError `cancelled`.
 */
export async function showAndConfirmCeremonyOverview(
  joinContext: CeremonyJoinContext,
  invitation: CeremonyInvitation,
  ownRoster: Roster | undefined,
): Promise<ScriptReview> {
  const { context, participant } = joinContext;
  const { output, prompts } = context;
  const { ceremony } = invitation;
  const digest = computeSessionDigest(invitation);
  const reviewedFile = await findReviewedScript((await context.config())?.folder, invitation.script);
  const file = join(resolveJoinedCeremonyFolder(participant.home, ceremony), CONFIRMED_FILE);
  const [confirmedDigest, confirmedReview] = ((await ignoreMissingFile(readTextFile(file))) ?? '').split('\n');
  if (confirmedDigest === digest && (reviewedFile !== undefined || confirmedReview === 'accepted')) {
    showOverview(joinContext, invitation, ownRoster, reviewedFile);
    output.say('You have already compared these verification words with the administrator.');
    return reviewedFile === undefined ? 'accepted' : 'reviewed';
  }
  // The script is shown in full: a summary could omit the line that matters.
  if (reviewedFile === undefined) showCeremonyScript(output, invitation.script);
  showOverview(joinContext, invitation, ownRoster, reviewedFile);
  for (;;) {
    const answer = await prompts.text('Does the administrator read the same words to you? (y/N, s: show the script)', {
      expects: { answers: ANSWERS },
      check: (text) => ANSWERS.some((one) => one.startsWith(text.trim().toLowerCase())) || 'Answer yes, no or script.',
    });
    if (/^y/i.test(answer)) break;
    if (!/^s/i.test(answer)) {
      throw new QuorateError('cancelled', 'the verification words were not confirmed; no share was sent');
    }
    showCeremonyScript(output, invitation.script);
    showWords(output, invitation);
  }
  const review = await reviewScript(context, invitation, {});
  await saveJoinedCeremonyFile(participant.home, ceremony, CONFIRMED_FILE, `${digest}\n${review}\n`);
  return review;
}

function showOverview(
  { context, participant, script, cluster }: CeremonyJoinContext,
  invitation: CeremonyInvitation,
  ownRoster: Roster | undefined,
  reviewedFile: string | undefined,
): void {
  const { output, cwd } = context;
  const { paint } = output;
  const row = (label: string, text: string, colour: (line: string) => string = String): void => {
    for (const line of wrapWithHangingIndent(`  ${label.padEnd(10)}`, text)) output.say(colour(line));
  };
  const warn = (line: string): string => paint.warn(line);
  const { administrator, namespace, rehearsal } = invitation;
  output.say();
  for (const line of wrapLines(`${script.title}${rehearsal ? ' (REHEARSAL)' : ''}`)) output.say(paint.strong(line));
  output.say();
  row('ceremony', invitation.ceremony);
  row('you', `${participant.name}${administrator === undefined ? '' : `, invited by ${administrator}`}`);
  const peerNames = cluster.peers.map(({ name }) => name);
  const peers = peerNames.length > MAX_LISTED_PEERS ? `${peerNames.length} peers` : peerNames.join(', ');
  row('cluster', `${cluster.name}${namespace === undefined ? '' : `/${namespace}`}: ${peers}, from your quorate.yaml`);
  const custodians = listCeremonyScriptCustodians(script);
  if (custodians.length > 0) {
    const { threshold } = script as { readonly threshold?: number };
    row('shares', `${threshold ?? '?'} of ${custodians.length}, for ${custodians.map(({ name }) => name).join(', ')}`);
    const changes = describeRosterChanges(script, ownRoster);
    if (changes.length > 0) row('changes', changes.join('; '), warn);
    else if (ownRoster !== undefined) row('changes', 'none: the custodians, keys and threshold match your roster');
  }
  if (reviewedFile === undefined) row('script', 'matches no script file beside your quorate.yaml', warn);
  else row('script', `the same as your ${formatRelativePath(cwd, reviewedFile)}`);
  showWords(output, invitation);
}

function showWords(output: CommandContext['output'], invitation: CeremonyInvitation): void {
  output.say();
  const words = deriveVerificationWords(invitation).join(' ');
  for (const line of wrapWithHangingIndent(`  ${'words'.padEnd(10)}`, words)) output.say(output.paint.strong(line));
  output.say();
}

/**
 * Lists how the script's custodians, keys and threshold differ from the custodian's own roster. A swapped OpenPGP key
 * would hand a share to an attacker; a swapped SSH key would let an attacker sign as the custodian.
 */
export function describeRosterChanges(script: object, roster: Roster | undefined): readonly string[] {
  if (roster === undefined) return [];
  const custodians = listCeremonyScriptCustodians(script);
  const { threshold } = script as { readonly threshold?: number };
  const added = custodians.filter(({ name }) => findRosterEntryByCustodian(roster, name) === undefined);
  const rekeyed = custodians.filter(({ name, pgp, ssh }) => {
    const entry = findRosterEntryByCustodian(roster, name);
    if (entry === undefined) return false;
    // A custodian without an SSH key in the script keeps the one in the roster.
    return entry.pgp !== pgp?.fingerprint || (ssh !== undefined && entry.ssh !== ssh.fingerprint);
  });
  const removed = roster.shares.filter(({ holder }) => !custodians.some(({ name }) => name === holder));
  const describe = (label: string, names: readonly string[]): string[] =>
    names.length === 0 ? [] : [`${label} ${names.join(', ')}`];
  return [
    ...describe(
      'new custodians:',
      added.map(({ name }) => name),
    ),
    ...describe(
      'keys that differ from your roster:',
      rekeyed.map(({ name }) => name),
    ),
    ...describe(
      'no new share for',
      removed.map(({ holder }) => holder),
    ),
    ...(threshold === roster.threshold ? [] : [`the threshold was ${roster.threshold}`]),
  ];
}
