import type { ConnectedCluster } from '../../../../cli/connect-cluster.ts';
import type { CommandContext } from '../../../../cli/context.ts';
import { QuorateError } from '../../../../core/errors.ts';
import { saveCustodianShare } from '../../../custodian/share-store.ts';
import type { LoadedScript } from '../../../engine/load-script.ts';
import type { Invitation } from '../../../remote/invitation.ts';
import { findRosterEntryByHolder } from '../../../remote/joining/consent.ts';
import { resumeShareSubmission, submitCustodianShare } from '../../../remote/joining/submit-share.ts';
import { assertNewShare } from '../../../remote/joining/new-share.ts';
import {
  findOwnEncryptedShare,
  buildProofReceipt,
  buildShareReceipt,
  validateInvitationRoster,
} from '../../../remote/joining/build-receipt.ts';
import type { ReceiptJournal } from '../../../remote/joining/journal.ts';
import { verifyInvitedOperation } from '../../../remote/joining/verify-operation.ts';
import {
  verifyInvitationCluster,
  resolveInvitationNamespace,
  type InvitationContext,
} from '../../../remote/joining/verify-cluster.ts';
import { type ReceiptBody, serialiseReceiptBody } from '../../../remote/receipt.ts';
import type { Share } from '../../../shares/share.ts';
import { decryptIssuedShare } from '../../custodian/issued-share.ts';
import { resolveCeremonyTarget, assertScriptNamespaceMatches, assertNamespaceSealReadable } from '../target.ts';
import type { CustodianAuthenticator } from './custodian-auth.ts';
import type { RequestedShare } from './read-share.ts';
import { chooseReceiptSigningKey, listInvitedCustodians, type JoiningCustodian } from './identify-custodian.ts';

/** The parts of a `ceremony join` that are the same for every invitation. */
export interface JoinContext {
  readonly context: CommandContext;
  readonly participant: JoiningCustodian;
  readonly loaded: LoadedScript;
  /** From the custodian's own quorate.yaml. */
  readonly cluster: ConnectedCluster;
  readonly login: CustodianAuthenticator;
}

interface StepOptions {
  readonly journal: ReceiptJournal;
  /** Called after the servers were checked and before the share is read. It throws to refuse. */
  readonly review?: (joining: InvitationContext, serverState: readonly string[]) => Promise<void>;
  /** Returns the custodian's share, checked against the roster. */
  readonly readShare: (request: RequestedShare) => Promise<Share>;
  /** Called with the share in hand, right before it is sent. It throws if the share is no longer needed. */
  readonly waitForTurn?: () => Promise<void>;
  /** Called with a new share, still encrypted, before the proof is signed. */
  readonly onNewShare?: (message: Uint8Array) => Promise<void>;
}

export interface SignedReceipt {
  readonly body: ReceiptBody;
  readonly line: string;
}

/**
 * Answers one invitation: checks the servers, gives the share, and signs the receipt. Each part is written to the
 * journal before the next begins, so that a second call continues, and never gives a share that would count twice.
 */
export async function answerInvitation(
  setting: JoinContext,
  invitation: Invitation,
  options: StepOptions,
): Promise<SignedReceipt> {
  const { context, participant, loaded, cluster, login } = setting;
  const { journal } = options;
  const { signal } = context;
  const known = (cluster.config?.namespaces ?? []).map(({ path }) => path);
  const namespace = resolveInvitationNamespace(invitation, loaded, known);
  assertScriptNamespaceMatches(cluster, namespace);
  const place = await resolveCeremonyTarget(context, cluster, namespace, (peer) => login.login(peer, invitation));
  const custodian = participant.name;
  const joining: InvitationContext = {
    invitation,
    loaded,
    custodian,
    cluster: place.cluster,
    signal,
    login: place.login,
  };
  const roster = invitation.task.give === 'proof' ? undefined : validateInvitationRoster(joining, place.roster);
  const message = roster === undefined ? findOwnEncryptedShare(joining) : undefined;
  // A rotation's script may leave out the SSH key of a custodian who keeps the one in the roster.
  const listed = listInvitedCustodians(invitation, loaded).find(({ name }) => name === custodian)?.ssh;
  const key = chooseReceiptSigningKey(participant, listed ?? findRosterEntryByHolder(place.roster, custodian)?.ssh);
  const sign = async (body: ReceiptBody): Promise<SignedReceipt> => ({
    body,
    line: await journal.done(body, await key.sign(serialiseReceiptBody(body))),
  });

  const before = await journal.read();
  if (before.kind === 'done') return before;
  if (before.kind === 'answered') return sign(before.body);
  await assertNamespaceSealReadable(place, signal);
  const surveys = await verifyInvitationCluster(joining);
  const serverState = before.kind === 'sending' ? [] : await verifyInvitedOperation(joining, surveys);
  await options.review?.(joining, serverState);

  const { otherRosters = [] } = place;
  const clusterNames = [place.cluster.name, place.roster?.cluster ?? place.cluster.name];
  let body: ReceiptBody;
  if (message !== undefined)
    body = await proveShare(participant, joining, message.ciphertext, { ...options, otherRosters });
  else if (roster === undefined)
    throw new QuorateError('bug', 'the ceremony invitation requests neither a share nor a decryption test');
  else {
    const { wanted } = invitation;
    const share = await options.readShare({ roster, otherRosters, clusterNames, wanted });
    try {
      if (before.kind === 'nothing' && invitation.task.give !== 'nothing') await options.waitForTurn?.();
      await journal.sending();
      const answers =
        before.kind === 'sending'
          ? await resumeShareSubmission(joining, share)
          : await submitCustodianShare(joining, share);
      body = buildShareReceipt(
        joining,
        share.x,
        findRosterEntryByHolder(roster, custodian)?.fingerprint.sha256 ?? '',
        answers,
      );
    } finally {
      share.bytes.wipe();
    }
  }
  await journal.answered(body);
  return sign(body);
}

/** The share is stored before the proof exists: with the last proof, the ceremony can put it into effect. */
async function proveShare(
  { keys, home, name: holder }: JoiningCustodian,
  joining: InvitationContext,
  ciphertext: string,
  { onNewShare, otherRosters }: StepOptions & Pick<RequestedShare, 'otherRosters'>,
): Promise<ReceiptBody> {
  const message = new Uint8Array(Buffer.from(ciphertext, 'base64'));
  const share = await decryptIssuedShare(message, { kind: 'keys', keys });
  let body: ReceiptBody;
  try {
    await assertNewShare(
      home,
      share,
      { cluster: joining.cluster.name, ceremony: joining.invitation.ceremony },
      otherRosters,
    );
    body = buildProofReceipt(joining, share, message, await submitCustodianShare(joining, share));
  } finally {
    share.bytes.wipe();
  }
  const { generation, ceremony } = joining.invitation;
  const fingerprint = { salt: body.proof?.salt ?? '', sha256: body.fingerprint.slice('sha256:'.length) };
  const entry = { cluster: joining.cluster.name, holder, ceremony, x: body.x, fingerprint };
  // Invitations of earlier versions name no generation. Their join is for one step, which keeps a copy.
  if (generation !== undefined) await saveCustodianShare(home, { ...entry, generation }, message);
  await onNewShare?.(message);
  return body;
}
