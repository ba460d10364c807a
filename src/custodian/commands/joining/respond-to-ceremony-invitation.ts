import type { ConnectedCluster } from '../../../cli/connect-cluster.ts';
import type { CommandContext } from '../../../cli/command-context.ts';
import { QuorateError } from '../../../core/errors.ts';
import { saveCustodianShare } from '../../store/share-store.ts';
import type { CeremonyInvitation } from '../../../ceremony-protocol/messages/invitation.ts';
import { findRosterEntryByCustodian } from '../../joining/consent-to-submit-share.ts';
import { resumeShareSubmission, submitCustodianShare } from '../../joining/submit-share.ts';
import { assertShareNotAlreadyHeld } from '../../joining/reject-reused-share.ts';
import {
  findOwnEncryptedShare,
  buildShareDecryptionReceipt,
  buildShareSubmissionReceipt,
  validateInvitationRoster,
} from '../../joining/build-custodian-receipt.ts';
import type { ShareSubmissionJournal } from '../../joining/share-submission-journal.ts';
import { verifyKeyOperationMatchesScript } from '../../joining/verify-key-operation-matches-script.ts';
import {
  verifyClusterMatchesInvitation,
  resolveInvitationNamespace,
  type InvitationContext,
} from '../../joining/verify-cluster.ts';
import {
  type CustodianReceiptBody,
  serialiseCustodianReceiptBody,
} from '../../../ceremony-protocol/messages/custodian-receipt.ts';
import type { Share } from '../../../ceremony-protocol/shares/share.ts';
import { decryptIssuedShare } from '../decrypt-issued-share.ts';
import {
  resolveCeremonyClusterOrNamespace,
  assertCeremonyScriptNamespaceMatches,
  assertNamespaceSealStatusReadable,
} from '../../../ceremony-protocol/cli/resolve-cluster-or-namespace.ts';
import type { CustodianAuthenticator } from './custodian-auth.ts';
import type { RequestedShare } from './read-share.ts';
import { chooseReceiptSigningKey, listInvitedCustodians, type JoiningCustodian } from './identify-custodian.ts';
import type { RemoteScript } from '../../../ceremony-protocol/scripts/remote-scripts.ts';

/** The parts of a `ceremony join` that are the same for every invitation. */
export interface CeremonyJoinContext {
  readonly context: CommandContext;
  readonly participant: JoiningCustodian;
  readonly script: RemoteScript;
  /** The cluster from the custodian's own quorate.yaml. */
  readonly cluster: ConnectedCluster;
  readonly login: CustodianAuthenticator;
}

interface StepOptions {
  readonly journal: ShareSubmissionJournal;
  /** Called after the servers are checked and before the share is read. Throws to refuse. */
  readonly review?: (invitationContext: InvitationContext, serverState: readonly string[]) => Promise<void>;
  /** Returns the custodian's share, checked against the roster. */
  readonly readShare: (request: RequestedShare) => Promise<Share>;
  /** Called after the share is read, just before it is sent. Throws if the share is no longer needed. */
  readonly waitForTurn?: () => Promise<void>;
  /** Called with a new share, still encrypted, before the proof is signed. */
  readonly onNewShare?: (message: Uint8Array) => Promise<void>;
}

export interface SignedCustodianReceipt {
  readonly body: CustodianReceiptBody;
  readonly line: string;
}

/**
 * Responds to one invitation: checks the servers, submits the share and signs the receipt. Each stage is journaled
 * before the next begins, so that a second call resumes and never submits a share that would count twice.
 */
export async function answerCeremonyInvitation(
  joinContext: CeremonyJoinContext,
  invitation: CeremonyInvitation,
  options: StepOptions,
): Promise<SignedCustodianReceipt> {
  const { context, participant, script, cluster, login } = joinContext;
  const { journal } = options;
  const { signal } = context;
  const configuredNamespaces = (cluster.config?.namespaces ?? []).map(({ path }) => path);
  const namespace = resolveInvitationNamespace(invitation, script, configuredNamespaces);
  assertCeremonyScriptNamespaceMatches(cluster, namespace);
  const target = await resolveCeremonyClusterOrNamespace(context, cluster, namespace, (peer) =>
    login.login(peer, invitation),
  );
  const custodian = participant.name;
  const invitationContext: InvitationContext = {
    invitation,
    script,
    custodian,
    cluster: target.cluster,
    signal,
    login: target.login,
  };
  const roster =
    invitation.task.give === 'proof' ? undefined : validateInvitationRoster(invitationContext, target.roster);
  const message = roster === undefined ? findOwnEncryptedShare(invitationContext) : undefined;
  // A rotation's script may leave out the SSH key of a custodian who keeps the one in the roster.
  const listedFingerprint = listInvitedCustodians(invitation, script).find(({ name }) => name === custodian)?.ssh;
  const key = chooseReceiptSigningKey(
    participant,
    listedFingerprint ?? findRosterEntryByCustodian(target.roster, custodian)?.ssh,
  );
  const sign = async (body: CustodianReceiptBody): Promise<SignedCustodianReceipt> => ({
    body,
    line: await journal.done(body, await key.sign(serialiseCustodianReceiptBody(body))),
  });

  const savedState = await journal.read();
  if (savedState.kind === 'done') return savedState;
  if (savedState.kind === 'answered') return sign(savedState.body);
  await assertNamespaceSealStatusReadable(target, signal);
  const statuses = await verifyClusterMatchesInvitation(invitationContext);
  const serverState =
    savedState.kind === 'sending' ? [] : await verifyKeyOperationMatchesScript(invitationContext, statuses);
  await options.review?.(invitationContext, serverState);

  const { otherRosters = [] } = target;
  const clusterNames = [target.cluster.name, target.roster?.cluster ?? target.cluster.name];
  let body: CustodianReceiptBody;
  if (message !== undefined)
    body = await proveShare(participant, invitationContext, message.ciphertext, { ...options, otherRosters });
  else if (roster === undefined)
    throw new QuorateError('bug', 'the ceremony invitation requests neither a share nor a decryption test');
  else {
    const { wanted } = invitation;
    const share = await options.readShare({ roster, otherRosters, clusterNames, wanted });
    try {
      if (savedState.kind === 'nothing' && invitation.task.give !== 'nothing') await options.waitForTurn?.();
      await journal.sending();
      const responses =
        savedState.kind === 'sending'
          ? await resumeShareSubmission(invitationContext, share)
          : await submitCustodianShare(invitationContext, share);
      body = buildShareSubmissionReceipt(
        invitationContext,
        share.x,
        findRosterEntryByCustodian(roster, custodian)?.fingerprint.sha256 ?? '',
        responses,
      );
    } finally {
      share.bytes.wipe();
    }
  }
  await journal.answered(body);
  return sign(body);
}

/**
 * Decrypts and stores the new share, and returns the receipt with the proof of decryption. The share is stored before
 * the proof is signed, because the last proof lets the ceremony put the new shares into effect.
 */
async function proveShare(
  { keys, home, name: holder }: JoiningCustodian,
  invitationContext: InvitationContext,
  ciphertext: string,
  { onNewShare, otherRosters }: StepOptions & Pick<RequestedShare, 'otherRosters'>,
): Promise<CustodianReceiptBody> {
  const message = new Uint8Array(Buffer.from(ciphertext, 'base64'));
  const share = await decryptIssuedShare(message, { kind: 'keys', keys });
  let body: CustodianReceiptBody;
  try {
    await assertShareNotAlreadyHeld(
      home,
      share,
      { cluster: invitationContext.cluster.name, ceremony: invitationContext.invitation.ceremony },
      otherRosters,
    );
    body = buildShareDecryptionReceipt(
      invitationContext,
      share,
      message,
      await submitCustodianShare(invitationContext, share),
    );
  } finally {
    share.bytes.wipe();
  }
  const { generation, ceremony } = invitationContext.invitation;
  const fingerprint = { salt: body.proof?.salt ?? '', sha256: body.fingerprint.slice('sha256:'.length) };
  const entry = { cluster: invitationContext.cluster.name, holder, ceremony, x: body.x, fingerprint };
  // Invitations from earlier versions have no generation. They are joined as a single step, which keeps a copy.
  if (generation !== undefined) await saveCustodianShare(home, { ...entry, generation }, message);
  await onNewShare?.(message);
  return body;
}
