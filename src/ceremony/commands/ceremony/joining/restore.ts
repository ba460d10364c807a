import { join } from 'node:path';
import type { Context } from '../../../../cli/context.ts';
import { QuorateError } from '../../../../core/errors.ts';
import { hangingLines } from '../../../../core/layout.ts';
import type { Secret } from '../../../../core/secret.ts';
import { encryptPiece, verifyRecipient } from '../../../../wallet/backup/hand-over.ts';
import { parseManifest, type SignedManifest, verifyManifest } from '../../../../wallet/backup/manifest.ts';
import { findCustodian, identifyPiece } from '../../../../wallet/backup/pieces.ts';
import { knownWallet } from '../../../../wallet/commands/shares/wallet.ts';
import { sha256 } from '../../../../wallet/shares/envelope.ts';
import type { RestoreShareScript } from '../../../kinds/restore-share/script.ts';
import type { LoadedScript } from '../../../load.ts';
import { type Invitation, invitationWords } from '../../../remote/invitation.ts';
import { receiptOf } from '../../../remote/joining/joining.ts';
import { journalAt, receiptName } from '../../../remote/joining/journal.ts';
import { receiptBytes } from '../../../remote/receipt.ts';
import type { Task } from '../../../remote/task.ts';
import { readShareSource } from '../../share-sources.ts';
import type { OnceOptions } from './once.ts';
import type { Participant } from './participant.ts';
import { showReceipt } from './receipt.ts';
import { agree } from './screen.ts';

type PieceTask = Extract<Task, { give: 'backup-piece' }>;

interface RestoreJoining extends OnceOptions {
  readonly invitation: Invitation;
  readonly participant: Participant;
}

/**
 * Hands a custodian's piece of a backup to the restoring node. The custodian's own quorate.yaml decides which node that is:
 * its pinned key must have signed the recipient key. No server is contacted.
 */
export async function joinRestore(
  context: Context,
  options: RestoreJoining,
  loaded: LoadedScript,
  task: PieceTask,
): Promise<void> {
  const { invitation, participant } = options;
  const signed = parseManifest(task.manifest.text, task.manifest.signature);
  const { header } = signed.manifest;
  const script = loaded.script as Partial<RestoreShareScript>;
  if (script.ceremony !== 'restore-share' || script.wallet !== header.wallet || script.node !== header.node) {
    throw new QuorateError(
      'invitation-invalid',
      'the invitation requests a different backup from the one in its script',
      {
        hint: 'Do not send your backup piece. Call the administrator.',
      },
    );
  }
  const { wallet } = await knownWallet(context, header.wallet, { 'accept-shared-root': true });
  verifyManifest(wallet, signed);
  verifyRecipient(wallet, signed, task);
  const custodian = findCustodian(signed.manifest, participant.name);
  const key = participant.signingKeys.find(({ fingerprint }) => fingerprint === custodian.ssh);
  if (key === undefined) {
    const label = participant.signingKeys[0]?.label ?? 'this';
    throw new QuorateError('key-unusable', `${label} is not the SSH key that the backup lists for ${custodian.name}`, {
      hint:
        custodian.ssh === undefined
          ? 'The backup lists no SSH key for you, so take part in person at the node.'
          : `Use the key with the fingerprint ${custodian.ssh}.`,
    });
  }
  const journal = journalAt(options.receipt ?? join(context.cwd, receiptName(invitation, custodian.name)), invitation);
  const before = await journal.read();
  if (before.kind === 'done') {
    showReceipt(context, journal, before.body, before.line);
    return;
  }
  showRequest(context, invitation, script, signed);
  await agree(context, invitation, options.words);
  const piece = await readPiece(context, options, task, custodian);
  try {
    const { x } = identifyPiece(signed.manifest, piece, custodian.name);
    const said = [{ peer: header.node, request: 'backup piece', answer: 'elsewhere' as const }];
    const body = receiptOf({ invitation, custodian: custodian.name }, x, custodian.piece, { said });
    const whole = { ...body, piece: await encryptPiece(task, piece) };
    showReceipt(context, journal, whole, await journal.done(whole, await key.sign(receiptBytes(whole))));
  } finally {
    piece.wipe();
  }
}

/** Only the message that the manifest names is decrypted, so an invitation cannot use the custodian's key for another. */
async function readPiece(
  context: Context,
  { source, participant: { gpg } }: RestoreJoining,
  { messages }: PieceTask,
  { name, encrypted }: { readonly name: string; readonly encrypted: string },
): Promise<Secret> {
  const options = { signal: context.signal };
  if (source !== undefined) return readShareSource(context, gpg, source, options);
  const message = Buffer.from(messages.find(({ holder }) => holder === name)?.ciphertext ?? '', 'base64');
  if (sha256(message) === encrypted) return gpg.decrypt(message, options);
  throw new QuorateError('invitation-invalid', `the invitation does not contain the backup piece of ${name}`, {
    hint: 'Use --share-file with your file from another copy of the backup.',
  });
}

function showRequest(
  { output }: Context,
  invitation: Invitation,
  script: Partial<RestoreShareScript>,
  { manifest }: SignedManifest,
): void {
  const { wallet, node, epoch } = manifest.header;
  const rows = [
    ['ceremony', invitation.ceremony],
    ['invited by', invitation.administrator ?? 'an unnamed administrator'],
    ['backup', `${node} of ${wallet}, epoch ${epoch}, created on ${manifest.created.slice(0, 10)}`],
    [
      'purpose',
      script.trial === true ? 'a trial: the share is only decrypted and verified' : 'the share is restored to the node',
    ],
    ['recipient', `${node}, verified with its signing key in your quorate.yaml`],
    ['words', invitationWords(invitation).join(' ')],
  ] as const;
  output.say();
  output.say(output.paint.strong(script.title ?? ''));
  output.say();
  for (const line of rows.flatMap(([label, text]) => hangingLines(`  ${label.padEnd(13)}`, text))) output.say(line);
  output.say();
}
