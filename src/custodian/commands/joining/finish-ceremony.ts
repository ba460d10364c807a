import { join } from 'node:path';
import { replaceFile } from '../../../core/files/files.ts';
import { wrapLines, formatRelativePath } from '../../../core/text-layout.ts';
import type { CeremonyStatusMessage } from '../../../ceremony-protocol/messages/ceremony-status-message.ts';
import {
  renderRecordSignatureMessage,
  RECORD_SIGNATURE_SUFFIX,
} from '../../../ceremony-protocol/messages/record-signature-message.ts';
import { renderRoster } from '../../../ceremony-protocol/roster/roster.ts';
import type { Roster } from '../../../ceremony-protocol/roster/schema.ts';
import { RECORD_FILE, ROSTER_FILE } from '../../../record/folder.ts';
import { listParticipants, toSignatureFileBaseName } from '../../../record/participants.ts';
import { validateRecord } from '../../../record/read.ts';
import { summariseCeremony } from '../../../record/report-summary.ts';
import { RECORD_SSH_SIGNATURE_NAMESPACE } from '../../../record/signatures.ts';
import { adoptFinalRoster } from '../../joining/adopt-final-roster.ts';
import { compareRecordWithOwnReceipts } from '../../joining/compare-record.ts';
import type { SignedCeremonyInvitation } from '../../joining/invitation-inbox.ts';
import type { CustodianMessageChannels } from '../../joining/message-channels.ts';
import {
  markCeremonyEnded,
  loadOwnReceipts,
  saveJoinedCeremonyFile,
  resolveJoinedCeremonyFolder,
} from '../../store/joined-ceremonies.ts';
import { findCustodianShare, type StoredCustodianShare } from '../../store/share-store.ts';
import type { CeremonyJoinContext } from './respond-to-ceremony-invitation.ts';

/**
 * Completes a ceremony on the custodian's machine, once: saves its roster, and checks, signs and keeps its record.
 * @returns the lines that tell the custodian what is left to do.
 */
export async function finishCeremony(
  joinContext: CeremonyJoinContext,
  channels: CustodianMessageChannels,
  {
    invitation,
    status,
    wasSeenRunning,
  }: {
    readonly invitation: SignedCeremonyInvitation;
    readonly status: CeremonyStatusMessage;
    readonly wasSeenRunning: boolean;
  },
): Promise<readonly string[]> {
  const { participant, script } = joinContext;
  const { home, name } = participant;
  const { ceremony } = invitation;
  const { roster, record } = status;
  const isAdopted =
    roster !== undefined && (await adoptFinalRoster(participant, { ceremony, script, roster, wasSeenRunning }));
  const liveShare = isAdopted ? await findCustodianShare(home, roster, name) : undefined;
  const shareAdvice =
    isAdopted && liveShare?.ceremony === ceremony ? await saveRosterCopy(joinContext, liveShare, roster) : [];
  await channels.removeUnreadFiles();
  const recordAdvice = record === undefined ? [] : await signFinalRecord(joinContext, channels, invitation, record);
  await markCeremonyEnded(home, ceremony);
  return [...recordAdvice, ...(shareAdvice.length > 0 ? shareAdvice : ['Nothing more is needed from you.'])];
}

/** Signs the record if it continues the chain that this machine saw, so that the administrator cannot rewrite it later. */
async function signFinalRecord(
  { context, participant }: CeremonyJoinContext,
  channels: CustodianMessageChannels,
  invitation: SignedCeremonyInvitation,
  text: string,
): Promise<readonly string[]> {
  const { home, name, signingKeys } = participant;
  const { ceremony } = invitation;
  const receipts = await loadOwnReceipts(home, ceremony);
  if (receipts.length === 0) return [];
  const record = validateRecord(Buffer.from(text));
  const [difference] = compareRecordWithOwnReceipts(record, receipts);
  if (difference !== undefined)
    return wrapLines(
      `You have NOT signed the ceremony's record: ${difference}. Ask the administrator why, and tell the other custodians.`,
    );
  await saveJoinedCeremonyFile(home, ceremony, RECORD_FILE, text);
  const recordedKeys = listParticipants(record.lines).find((person) => person.name === name)?.ssh ?? [];
  const key = signingKeys.find(({ fingerprint }) => recordedKeys.includes(fingerprint));
  if (key === undefined) return [];
  const signature = new TextDecoder().decode(await key.sign(RECORD_SSH_SIGNATURE_NAMESPACE, record.bytes));
  const baseName = toSignatureFileBaseName(name);
  await saveJoinedCeremonyFile(home, ceremony, `${baseName}.sig`, signature);
  const message = renderRecordSignatureMessage({ custodian: name, signature });
  await channels.send(invitation, `${ceremony}-${baseName}${RECORD_SIGNATURE_SUFFIX}`, message);
  return [
    ...wrapLines(
      `You have signed the ceremony's record. ${summariseCeremony(record.lines).slice(1).join(' ').replace('listed below', 'listed in its report')} A copy of the record and your signature are in:`,
    ),
    `  ${formatRelativePath(context.cwd, resolveJoinedCeremonyFolder(home, ceremony))}`,
  ];
}

/** The copy is for an emergency before the reviewed roster arrives, because the old roster rejects the new share. */
async function saveRosterCopy(
  { context, participant }: CeremonyJoinContext,
  { generation, cluster }: StoredCustodianShare,
  roster: Roster,
): Promise<readonly string[]> {
  const rosterCopyPath = join(participant.home, `${cluster.replaceAll('/', '+')}.${ROSTER_FILE}`);
  await replaceFile(rosterCopyPath, renderRoster(roster));
  return [
    ...wrapLines(`Your live share is now generation ${generation} of ${cluster}. Back up this folder:`),
    `  ${formatRelativePath(context.cwd, participant.home)}`,
    ...wrapLines(
      'Fetch the new custodian roster once it is reviewed. Until then, an emergency unseal needs this copy of the new roster:',
    ),
    `  ${formatRelativePath(context.cwd, rosterCopyPath)}`,
  ];
}
