import { join } from 'node:path';
import type { CommandContext } from '../../../cli/command-context.ts';
import { QuorateError } from '../../../core/errors.ts';
import { ignoreMissingFile, readTextFile, replaceFile } from '../../../core/files/files.ts';
import { ensurePrivateFolder } from '../../../core/files/make-folder.ts';
import { wrapWithHangingIndent, formatRelativePath, wrapLines } from '../../../core/text-layout.ts';
import {
  type CeremonyInvitation,
  deriveVerificationWords,
  computeSessionDigest,
} from '../../../ceremony-protocol/messages/invitation.ts';
import { findRosterEntryByCustodian, formatNameList } from '../../joining/consent-to-submit-share.ts';
import {
  listExchangeFolderFiles,
  readExchangeFolderFile,
} from '../../../ceremony-protocol/messages/shared-message-folder.ts';
import type { Roster } from '../../../ceremony-protocol/roster/schema.ts';
import { resolveCustodianReceiptFolder } from './identify-custodian.ts';
import { showCeremonyScript } from './show-invitation.ts';
import type { CeremonyJoinContext } from './respond-to-ceremony-invitation.ts';
import { listCeremonyScriptCustodians } from '../../../ceremony-protocol/scripts/common-fields.ts';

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
): Promise<void> {
  const { context, participant, script } = joinContext;
  const { output, prompts } = context;
  const folder = resolveCustodianReceiptFolder(participant, invitation);
  const file = join(folder, 'confirmed');
  const digest = `${computeSessionDigest(invitation)}\n`;
  const reviewedFile = await findReviewedScript(context, invitation.script);
  const isConfirmed = (await ignoreMissingFile(readTextFile(file))) === digest;
  // A plan is shown in full: a summary could omit the line that matters.
  if (!isConfirmed && reviewedFile === undefined && 'plan' in script) showCeremonyScript(output, invitation.script);
  showOverview(joinContext, invitation, ownRoster, reviewedFile);
  if (isConfirmed) {
    output.say('You have already compared these verification words with the administrator.');
    return;
  }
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
  await ensurePrivateFolder(folder);
  await replaceFile(file, digest);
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
  const peers = formatNameList(cluster.peers.map(({ name }) => name));
  row('cluster', `${cluster.name}${namespace === undefined ? '' : `/${namespace}`}: ${peers}, from your quorate.yaml`);
  const custodians = listCeremonyScriptCustodians(script);
  if (custodians.length > 0) {
    const { threshold } = script as { readonly threshold?: number };
    row(
      'shares',
      `${threshold ?? '?'} of ${custodians.length}, for ${formatNameList(custodians.map(({ name }) => name))}`,
    );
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
    names.length === 0 ? [] : [`${label} ${formatNameList(names)}`];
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

/** Finds the script among the reviewed files: beside the custodian's quorate.yaml, or in `ceremonies/` there. */
async function findReviewedScript(context: CommandContext, script: string): Promise<string | undefined> {
  const configFolder = (await context.config())?.folder;
  if (configFolder === undefined) return undefined;
  // Git on Windows changes line endings.
  const normalise = (text: string): string => text.replaceAll('\r\n', '\n');
  for (const folder of [configFolder, join(configFolder, 'ceremonies')]) {
    for (const file of await listExchangeFolderFiles(folder, '.yaml', '.yml')) {
      if (normalise((await readExchangeFolderFile(file)) ?? '') === normalise(script)) return file;
    }
  }
  return undefined;
}
