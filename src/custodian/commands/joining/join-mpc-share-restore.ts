import { join } from 'node:path';
import type { CommandContext } from '../../../cli/command-context.ts';
import { QuorateError } from '../../../core/errors.ts';
import { wrapWithHangingIndent } from '../../../core/text-layout.ts';
import type { Secret } from '../../../core/secret.ts';
import {
  encryptPassphrasePiece,
  verifyPassphrasePieceRequest,
} from '../../../wallet/backup/passphrase-piece-encryption.ts';
import {
  parseBackupManifest,
  type SignedBackupManifest,
  verifyBackupManifest,
} from '../../../wallet/backup/manifest.ts';
import { findBackupCustodian, identifyPassphrasePieceOwner } from '../../../wallet/backup/passphrase-pieces.ts';
import { loadConfiguredWallet } from '../../../wallet/cli/load-wallet.ts';
import { sha256 } from '../../../wallet/shares/envelope.ts';
import { type CeremonyInvitation, deriveVerificationWords } from '../../../ceremony-protocol/messages/invitation.ts';
import { buildShareSubmissionReceipt } from '../../joining/build-custodian-receipt.ts';
import { createShareSubmissionJournal, buildCustodianReceiptFileName } from '../../joining/share-submission-journal.ts';
import { serialiseCustodianReceiptBody } from '../../../ceremony-protocol/messages/custodian-receipt.ts';
import type { CustodianTask } from '../../../ceremony-protocol/messages/custodian-task.ts';
import { readShareSource } from '../../cli/share-sources.ts';
import type { JoinSingleCeremonyStepOptions } from './join-single-ceremony-step.ts';
import type { JoiningCustodian } from './identify-custodian.ts';
import { showCustodianReceipt, describeEarlierAnswer } from './show-signed-receipt.ts';
import { reviewScript, confirmSingleStep, showCeremonyScript } from './show-invitation.ts';
import type { RemoteScript } from '../../../ceremony-protocol/scripts/remote-scripts.ts';
import { printIndented } from '../../../cli/terminal/print-indented.ts';
import { describeShareUse } from '../../decision/describe-share-use.ts';
import { requireShareUse } from '../../decision/require-share-use.ts';
import { assertInvitationCurrent } from '../../joining/verify-cluster.ts';
import { CUSTODIAN_RECEIPT_SSH_SIGNATURE_NAMESPACE } from '../../../record/signatures.ts';
import { keepOwnReceipt } from '../../store/joined-ceremonies.ts';

type PieceTask = Extract<CustodianTask, { give: 'backup-piece' }>;

interface RestoreJoinOptions extends JoinSingleCeremonyStepOptions {
  readonly invitation: CeremonyInvitation;
  readonly participant: JoiningCustodian;
}

/**
 * Sends a custodian's backup piece to the restoring MPC node. The custodian's own quorate.yaml identifies that node:
 * its pinned key must have signed the recipient key. No server is contacted.
 */
export async function joinShareRestoreCeremony(
  context: CommandContext,
  options: RestoreJoinOptions,
  script: RemoteScript,
  task: PieceTask,
): Promise<void> {
  const { invitation, participant } = options;
  const signedManifest = parseBackupManifest(task.manifest.text, task.manifest.signature);
  const { header } = signedManifest.manifest;

  assertInvitationCurrent(participant.home, invitation);
  const { wallet } = await loadConfiguredWallet(context, header.wallet, { 'accept-shared-root': true });
  verifyBackupManifest(wallet, signedManifest);
  verifyPassphrasePieceRequest(wallet, signedManifest, task);
  const custodian = findBackupCustodian(signedManifest.manifest, participant.name);
  const key = participant.signingKeys.find(({ fingerprint }) => fingerprint === custodian.ssh);
  if (key === undefined) {
    const label = participant.signingKeys[0]?.label ?? 'this';
    throw new QuorateError('key-unusable', `${label} is not the SSH key that the backup lists for ${custodian.name}`, {
      hint:
        custodian.ssh === undefined
          ? 'The backup lists no SSH key for you, so take part in person at the MPC node.'
          : `Use the key with the fingerprint ${custodian.ssh}.`,
    });
  }
  const journal = createShareSubmissionJournal(
    options.receipt ?? join(context.cwd, buildCustodianReceiptFileName(invitation, custodian.name)),
    invitation,
  );
  const savedState = await journal.read();
  if (savedState.kind === 'done') {
    printIndented(context.output, describeEarlierAnswer(savedState.body));
    showCustodianReceipt(context, journal, savedState.body, savedState.line);
    return;
  }
  showRequest(context, invitation, script, signedManifest);
  const review = await reviewScript(context, invitation, options);
  const own = {
    script,
    review,
    roster: undefined,
    peers: [],
    namespaces: [],
    share: 'unlisted',
    backup: header,
  } as const;
  const use = requireShareUse(invitation, own, { seals: [] });
  await confirmSingleStep(context, describeShareUse(use, header.wallet), options.words);
  const piece = await readPiece(context, options, task, custodian);
  try {
    const { x } = identifyPassphrasePieceOwner(signedManifest.manifest, piece, custodian.name);
    const said = [{ peer: header.node, request: 'backup piece', answer: 'elsewhere' as const }];
    const body = buildShareSubmissionReceipt(
      { invitation, custodian: custodian.name, review, signsRecord: false },
      x,
      custodian.piece,
      { said },
    );
    const bodyWithPiece = { ...body, piece: await encryptPassphrasePiece(task, piece) };
    const signature = await key.sign(
      CUSTODIAN_RECEIPT_SSH_SIGNATURE_NAMESPACE,
      serialiseCustodianReceiptBody(bodyWithPiece),
    );
    const line = await journal.done(bodyWithPiece, signature);
    await keepOwnReceipt(participant.home, invitation, custodian.name, line);
    showCustodianReceipt(context, journal, bodyWithPiece, line);
  } finally {
    piece.wipe();
  }
}

/**
 * Reads the backup piece. Decrypts only the message that the manifest lists, so that an invitation cannot make the
 * custodian's key decrypt another.
 */
async function readPiece(
  context: CommandContext,
  { source, participant: { gpg } }: RestoreJoinOptions,
  { messages }: PieceTask,
  { name, encrypted }: { readonly name: string; readonly encrypted: string },
): Promise<Secret> {
  const options = { signal: context.signal };
  if (source !== undefined) return readShareSource(context, gpg, source, options);
  const message = Buffer.from(messages.find(({ holder }) => holder === name)?.ciphertext ?? '', 'base64');
  if (sha256(message) === encrypted) return gpg.decrypt(message, options);
  throw new QuorateError(
    'invitation-invalid',
    `the ceremony invitation does not contain ${name}'s part of the passphrase for the MPC node's key share backup`,
    {
      hint: 'Take your encrypted part of the backup passphrase from another copy of the backup, and pass it with --share-file.',
    },
  );
}

function showRequest(
  { output }: CommandContext,
  invitation: CeremonyInvitation,
  script: RemoteScript,
  { manifest }: SignedBackupManifest,
): void {
  const { wallet, node, epoch } = manifest.header;
  const rows = [
    ['ceremony', invitation.ceremony],
    ['invited by', invitation.administrator ?? 'an unnamed administrator'],
    ['backup', `${node} of ${wallet}, key share epoch ${epoch}, created on ${manifest.created.slice(0, 10)}`],
    [
      'purpose',
      'trial' in script && script.trial
        ? 'a trial restore: the share is only decrypted and verified'
        : 'the share is restored to the MPC node',
    ],
    ['recipient', `${node}; the request is signed by that node's key in your quorate.yaml`],
    ['words', deriveVerificationWords(invitation).join(' ')],
  ] as const;
  output.say();
  output.say(output.paint.strong(script.title));
  showCeremonyScript(output, invitation.script);
  output.say();
  for (const line of rows.flatMap(([label, text]) => wrapWithHangingIndent(`  ${label.padEnd(13)}`, text)))
    output.say(line);
  output.say();
}
