import { replaceFile } from '../../../../core/files/files.ts';
import { shownPath } from '../../../../core/layout.ts';
import type { Invitation } from '../../../remote/invitation.ts';
import { journalAt } from '../../../remote/joining/journal.ts';
import type { ShareSource } from '../../share-sources.ts';
import { OwnShares } from './own-share.ts';
import { openJournal } from './participant.ts';
import { showReceipt } from './receipt.ts';
import { agree, showInvitation } from './screen.ts';
import { answerInvitation, type JoinSetting } from './step.ts';

export interface OnceOptions {
  readonly source?: ShareSource | undefined;
  readonly words?: string | undefined;
  readonly receipt?: string | undefined;
  readonly keep?: string | undefined;
}

/** Answers one invitation and prints the receipt, which the custodian hands over. */
export async function joinOnce(setting: JoinSetting, invitation: Invitation, options: OnceOptions): Promise<void> {
  const { context, participant } = setting;
  const { source, receipt: file } = options;
  const journal =
    file === undefined ? await openJournal(context, participant, invitation, 'here') : journalAt(file, invitation);
  const shares = new OwnShares(context, participant);
  try {
    const receipt = await answerInvitation(setting, invitation, {
      journal,
      async review(joining, serverState) {
        showInvitation(context.output, joining, serverState);
        await agree(context, invitation, options.words);
      },
      readShare: (request) => (source === undefined ? shares.read(request) : shares.readNamed(source, request)),
      async onNewShare(message) {
        const kept = options.keep ?? `${journal.file.replace(/\.receipt$/, '')}.pgp`;
        await replaceFile(kept, message);
        context.output.say(`  your new share, encrypted to you: ${shownPath(context.cwd, kept)}. Keep it safe.`);
      },
    });
    showReceipt(context, journal, receipt.body, receipt.line);
  } finally {
    shares.wipe();
  }
}
