import { join } from 'node:path';
import type { Context } from '../../../../cli/context.ts';
import { QuorateError } from '../../../../core/errors.ts';
import { ifThere, readText, replaceFile } from '../../../../core/files/files.ts';
import { makeFolder } from '../../../../core/files/make-folder.ts';
import { hangingLines, shownPath, wrapLines } from '../../../../core/layout.ts';
import { custodiansOf } from '../../../load.ts';
import { type Invitation, invitationWords, sessionDigest } from '../../../remote/invitation.ts';
import { findEntry, listNames } from '../../../remote/joining/consent.ts';
import { listSharedFiles, readSharedFile } from '../../../remote/handover-folder.ts';
import type { Roster } from '../../../roster/schema.ts';
import { ceremonyFolder } from './participant.ts';
import { showScript } from './screen.ts';
import type { JoinSetting } from './step.ts';

const ANSWERS = ['yes', 'no', 'script'];

/**
 * Shows the ceremony on one screen and has the custodian compare the words. A custodian who rejoins is not asked again.
 * @throws QuorateError `cancelled`.
 */
export async function confirmSession(
  setting: JoinSetting,
  invitation: Invitation,
  ownRoster: Roster | undefined,
): Promise<void> {
  const { context, participant, loaded } = setting;
  const { output, prompts } = context;
  const folder = ceremonyFolder(participant, invitation);
  const file = join(folder, 'confirmed');
  const digest = `${sessionDigest(invitation)}\n`;
  const reviewed = await findReviewedScript(context, invitation.script);
  const isConfirmed = (await ifThere(readText(file))) === digest;
  // A plan cannot be summarised: any line of it may be the one that matters.
  if (!isConfirmed && reviewed === undefined && 'plan' in loaded.script) showScript(output, invitation.script);
  showOverview(setting, invitation, ownRoster, reviewed);
  if (isConfirmed) {
    output.say('You have compared these words before.');
    return;
  }
  for (;;) {
    const typed = await prompts.text('Does the administrator read the same words to you? (y/N, s: show the script)', {
      expects: { answers: ANSWERS },
      check: (text) => ANSWERS.some((one) => one.startsWith(text.trim().toLowerCase())) || 'Answer yes, no or script.',
    });
    if (/^y/i.test(typed)) break;
    if (!/^s/i.test(typed)) {
      throw new QuorateError('cancelled', 'the verification words were not confirmed; no share was sent');
    }
    showScript(output, invitation.script);
    showWords(output, invitation);
  }
  await makeFolder(folder);
  await replaceFile(file, digest);
}

function showOverview(
  { context, participant, loaded, cluster }: JoinSetting,
  invitation: Invitation,
  ownRoster: Roster | undefined,
  reviewed: string | undefined,
): void {
  const { output, cwd } = context;
  const { paint } = output;
  const row = (label: string, text: string, colour: (line: string) => string = String): void => {
    for (const line of hangingLines(`  ${label.padEnd(10)}`, text)) output.say(colour(line));
  };
  const warn = (line: string): string => paint.warn(line);
  const { script } = loaded;
  const { administrator, namespace, rehearsal } = invitation;
  output.say();
  for (const line of wrapLines(`${script.title}${rehearsal ? ' (REHEARSAL)' : ''}`)) output.say(paint.strong(line));
  output.say();
  row('ceremony', invitation.ceremony);
  row('you', `${participant.name}${administrator === undefined ? '' : `, invited by ${administrator}`}`);
  const peers = listNames(cluster.peers.map(({ name }) => name));
  row('cluster', `${cluster.name}${namespace === undefined ? '' : `/${namespace}`}: ${peers}, from your quorate.yaml`);
  const custodians = custodiansOf(script);
  if (custodians.length > 0) {
    const { threshold } = script as { readonly threshold?: number };
    row('shares', `${threshold ?? '?'} of ${custodians.length}, for ${listNames(custodians.map(({ name }) => name))}`);
    const changes = describeChanges(loaded.script, ownRoster);
    if (changes.length > 0) row('changes', changes.join('; '), warn);
    else if (ownRoster !== undefined) row('changes', 'none: the custodians, keys and threshold match your roster');
  }
  if (reviewed === undefined) row('script', 'matches no script file beside your quorate.yaml', warn);
  else row('script', `the same as your ${shownPath(cwd, reviewed)}`);
  showWords(output, invitation);
}

function showWords(output: Context['output'], invitation: Invitation): void {
  output.say();
  const words = invitationWords(invitation).join(' ');
  for (const line of hangingLines(`  ${'words'.padEnd(10)}`, words)) output.say(output.paint.strong(line));
  output.say();
}

/** Lists how the new shares differ from the custodian's own roster. A swapped key would hand a share to an attacker. */
export function describeChanges(script: object, roster: Roster | undefined): readonly string[] {
  if (roster === undefined) return [];
  const custodians = custodiansOf(script);
  const { threshold } = script as { readonly threshold?: number };
  const added = custodians.filter(({ name }) => findEntry(roster, name) === undefined);
  const rekeyed = custodians.filter(({ name, pgp }) => {
    const entry = findEntry(roster, name);
    return entry !== undefined && entry.pgp !== pgp?.fingerprint;
  });
  const removed = roster.shares.filter(({ holder }) => !custodians.some(({ name }) => name === holder));
  const describe = (label: string, names: readonly string[]): string[] =>
    names.length === 0 ? [] : [`${label} ${listNames(names)}`];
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
async function findReviewedScript(context: Context, script: string): Promise<string | undefined> {
  const home = (await context.config())?.folder;
  if (home === undefined) return undefined;
  // Git on Windows changes the line ends.
  const normalise = (text: string): string => text.replaceAll('\r\n', '\n');
  for (const folder of [home, join(home, 'ceremonies')]) {
    for (const file of await listSharedFiles(folder, '.yaml', '.yml')) {
      if (normalise((await readSharedFile(file)) ?? '') === normalise(script)) return file;
    }
  }
  return undefined;
}
