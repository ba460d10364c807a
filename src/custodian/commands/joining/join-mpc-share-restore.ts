import { join } from 'node:path';
import { slugifyCustodianName } from '../../../config/wallet-backup.ts';
import type { CommandContext } from '../../../cli/command-context.ts';
import { QuorateError } from '../../../core/errors.ts';
import { wrapWithHangingIndent } from '../../../core/text-layout.ts';
import type { Secret } from '../../../core/secret.ts';
import {
  encryptPassphrasePiece,
  verifyPassphrasePieceRequest,
} from '../../../wallet/backup/passphrase-piece-encryption.ts';
import {
  type BackupManifestCustodian,
  parseBackupManifest,
  type SignedBackupManifest,
  verifyBackupManifest,
} from '../../../wallet/backup/manifest.ts';
import { findBackupOfPiece } from '../../../wallet/backup/find-backup-of-piece.ts';
import { findBackupCustodian, identifyPassphrasePieceOwner } from '../../../wallet/backup/passphrase-pieces.ts';
import { loadConfiguredWallet } from '../../../wallet/cli/load-wallet.ts';
import { sha256 } from '../../../wallet/shares/envelope.ts';
import { getNodeWallet } from '../../../wallet/shares/node-sets.ts';
import { type CeremonyInvitation, deriveVerificationWords } from '../../../ceremony-protocol/messages/invitation.ts';
import { buildShareSubmissionReceipt } from '../../joining/build-custodian-receipt.ts';
import { createShareSubmissionJournal, buildCustodianReceiptFileName } from '../../joining/share-submission-journal.ts';
import { serialiseCustodianReceiptBody } from '../../../ceremony-protocol/messages/custodian-receipt.ts';
import type { BackupPieceRequest, BackupPieceTask } from '../../../ceremony-protocol/messages/custodian-task.ts';
import { readShareSource } from '../../cli/share-sources.ts';
import type { JoinSingleCeremonyStepOptions } from './join-single-ceremony-step.ts';
import type { CustodianReceiptSigningKey, JoiningCustodian } from './identify-custodian.ts';
import { showCustodianReceipt, describeEarlierAnswer } from './show-signed-receipt.ts';
import { reviewScript, confirmSingleStep, showCeremonyScript } from './show-invitation.ts';
import type { RemoteScript } from '../../../ceremony-protocol/scripts/remote-scripts.ts';
import { printIndented } from '../../../cli/terminal/print-indented.ts';
import { describeShareUse } from '../../decision/describe-share-use.ts';
import { requireShareUse } from '../../decision/require-share-use.ts';
import { assertInvitationCurrent } from '../../joining/verify-cluster.ts';
import { CUSTODIAN_RECEIPT_SSH_SIGNATURE_NAMESPACE } from '../../../record/signatures.ts';
import { keepOwnReceipt } from '../../store/joined-ceremonies.ts';

interface RestoreJoinOptions extends JoinSingleCeremonyStepOptions {
  readonly invitation: CeremonyInvitation;
  readonly participant: JoiningCustodian;
}

/** A request that has been verified against the custodian's quorate.yaml, with the custodian's entry in its backup. */
interface VerifiedRequest {
  readonly request: BackupPieceRequest;
  readonly signed: SignedBackupManifest;
  readonly custodian: BackupManifestCustodian;
}

/**
 * Sends a custodian's backup pieces to the restoring MPC node. The custodian's own quorate.yaml identifies that node:
 * its pinned key in each wallet must have signed the recipient key. No server is contacted.
 */
export async function joinShareRestoreCeremony(
  context: CommandContext,
  options: RestoreJoinOptions,
  script: RemoteScript,
  task: BackupPieceTask,
): Promise<void> {
  const { invitation, participant } = options;
  assertInvitationCurrent(participant.home, invitation);
  const verified = await verifyOwnRequests(context, task, participant.name);
  const { key, requests } = selectSigningKey(context, participant, verified);
  const [{ signed, custodian }] = requests;
  const { header } = signed.manifest;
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
  showRequest(context, invitation, script, requests);
  const review = await reviewScript(context, invitation, options);
  const own = {
    script,
    review,
    roster: undefined,
    peers: [],
    namespaces: [],
    share: 'unlisted',
    backup: header,
    backups: requests.map((one) => one.signed.manifest.header),
  } as const;
  const use = requireShareUse(invitation, own, { seals: [] });
  await confirmSingleStep(context, describeShareUse(use, header.wallet), options.words);
  const pieces = await encryptOwnPieces(context, options, requests);
  const [{ x, fingerprint, encrypted }] = pieces;
  const said = [{ peer: header.node, request: 'backup piece', answer: 'elsewhere' as const }];
  const body = {
    ...buildShareSubmissionReceipt(
      { invitation, custodian: custodian.name, review, signsRecord: false },
      x,
      fingerprint,
      { said },
    ),
    ...(task.give === 'backup-piece'
      ? { piece: encrypted }
      : { pieces: pieces.map((one) => ({ manifest: `sha256:${one.manifest}`, ...one.encrypted })) }),
  };
  const signature = await key.sign(CUSTODIAN_RECEIPT_SSH_SIGNATURE_NAMESPACE, serialiseCustodianReceiptBody(body));
  const line = await journal.done(body, signature);
  await keepOwnReceipt(participant.home, invitation, custodian.name, line);
  showCustodianReceipt(context, journal, body, line);
}

/**
 * Verifies the requests for the backups that name this custodian. The other backups get no piece, and their wallets
 * need not be in this custodian's quorate.yaml.
 * @throws QuorateError if any of these requests is invalid; `share-owner` if there is none.
 */
async function verifyOwnRequests(
  context: CommandContext,
  task: BackupPieceTask,
  name: string,
): Promise<VerifiedRequest[]> {
  const all = (task.give === 'backup-piece' ? [task] : task.requests).map((request) => ({
    request,
    signed: parseBackupManifest(request.manifest.text, request.manifest.signature),
  }));
  const slug = slugifyCustodianName(name.normalize('NFC'));
  const own = all.filter(({ signed }) =>
    signed.manifest.custodians.some((one) => slugifyCustodianName(one.name) === slug),
  );
  const verified: VerifiedRequest[] = [];
  // Without an own backup, the first one produces the error, which lists its custodians.
  for (const { request, signed } of own.length > 0 ? own : all) {
    const { header } = signed.manifest;
    const loaded = await loadConfiguredWallet(context, header.wallet, { 'accept-shared-root': true });
    const wallet = getNodeWallet(loaded.wallet, header.node);
    verifyBackupManifest(wallet, signed);
    verifyPassphrasePieceRequest(wallet, signed, request);
    verified.push({ request, signed, custodian: findBackupCustodian(signed.manifest, name) });
  }
  return verified;
}

/**
 * Selects the key that signs the receipt, and the backups that list this key for the custodian.
 * @throws QuorateError `key-unusable` if no backup lists any of the custodian's keys.
 */
function selectSigningKey(
  { output }: CommandContext,
  { name, signingKeys }: JoiningCustodian,
  verified: readonly VerifiedRequest[],
): { readonly key: CustodianReceiptSigningKey; readonly requests: readonly [VerifiedRequest, ...VerifiedRequest[]] } {
  for (const key of signingKeys) {
    const [first, ...others] = verified.filter(({ custodian }) => custodian.ssh === key.fingerprint);
    if (first === undefined) continue;
    for (const { signed } of verified.filter(({ custodian }) => custodian.ssh !== key.fingerprint))
      output.warn(`the backup of ${signed.manifest.header.wallet} is left out: it does not list this SSH key for you`);
    return { key, requests: [first, ...others] };
  }
  const { name: listedName = name, ssh } = verified[0]?.custodian ?? {};
  const label = signingKeys[0]?.label ?? 'this';
  throw new QuorateError('key-unusable', `${label} is not the SSH key that the backup lists for ${listedName}`, {
    hint:
      ssh === undefined
        ? 'The backup lists no SSH key for you, so take part in person at the MPC node.'
        : `Use the key with the fingerprint ${ssh}.`,
  });
}

interface EncryptedOwnPiece {
  /** The hashes of the manifest and of the piece. */
  readonly manifest: string;
  readonly fingerprint: string;
  readonly x: string;
  readonly encrypted: Awaited<ReturnType<typeof encryptPassphrasePiece>>;
}

/**
 * Reads each piece, checks it against its manifest, and encrypts it to the key of its own request. Decrypts only the
 * messages that the manifests list, so that an invitation cannot make the custodian's key decrypt another.
 * @throws QuorateError `invitation-invalid` if no piece is available.
 */
async function encryptOwnPieces(
  context: CommandContext,
  { source, participant: { gpg, name } }: RestoreJoinOptions,
  requests: readonly VerifiedRequest[],
): Promise<readonly [EncryptedOwnPiece, ...EncryptedOwnPiece[]]> {
  const options = { signal: context.signal };
  const pieces: EncryptedOwnPiece[] = [];
  /** Takes ownership of `piece`. */
  const add = async (piece: Secret, candidates: readonly VerifiedRequest[]): Promise<void> => {
    try {
      const { request, signed, custodian } = findBackupOfPiece(candidates, piece);
      const { x } = identifyPassphrasePieceOwner(signed.manifest, piece, custodian.name);
      const encrypted = await encryptPassphrasePiece(request, piece);
      pieces.push({ manifest: signed.hash, fingerprint: custodian.piece, x, encrypted });
    } finally {
      piece.wipe();
    }
  };
  if (source !== undefined) await add(await readShareSource(context, gpg, source, options), requests);
  const missing: string[] = [];
  for (const one of requests.filter(({ signed }) => !pieces.some(({ manifest }) => manifest === signed.hash))) {
    const { ciphertext = '' } = one.request.messages.find(({ holder }) => holder === one.custodian.name) ?? {};
    const message = Buffer.from(ciphertext, 'base64');
    if (sha256(message) === one.custodian.encrypted) await add(await gpg.decrypt(message, options), [one]);
    else missing.push(one.signed.manifest.header.wallet);
  }
  const [first, ...others] = pieces;
  if (first === undefined) {
    throw new QuorateError(
      'invitation-invalid',
      `the ceremony invitation does not contain ${name}'s part of the passphrase for the MPC node's key share backup`,
      {
        hint: 'Take your encrypted part of the backup passphrase from another copy of the backup, and pass it with --share-file.',
      },
    );
  }
  for (const wallet of missing)
    context.output.warn(`the backup of ${wallet} is left out: the invitation does not contain your part of it`);
  return [first, ...others];
}

function showRequest(
  { output }: CommandContext,
  invitation: CeremonyInvitation,
  script: RemoteScript,
  requests: readonly [VerifiedRequest, ...VerifiedRequest[]],
): void {
  const { node } = requests[0].signed.manifest.header;
  const backups = requests.map(({ signed: { manifest } }) => {
    const { wallet, node: owner, epoch } = manifest.header;
    return [
      'backup',
      `${owner} of ${wallet}, key share epoch ${epoch}, created on ${manifest.created.slice(0, 10)}`,
    ] as const;
  });
  const rows = [
    ['ceremony', invitation.ceremony],
    ['invited by', invitation.administrator ?? 'an unnamed administrator'],
    ...backups,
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
