import type { ConnectedCluster } from '../../../cli/connect-cluster.ts';
import type { CommandContext } from '../../../cli/command-context.ts';
import { saveCustodianShare } from '../../store/share-store.ts';
import type { CeremonyInvitation } from '../../../ceremony-protocol/messages/invitation.ts';
import {
  resumeShareSubmission,
  submitCustodianShare,
  type ShareSubmissionResponses,
  describeLostResponse,
} from '../../joining/submit-share.ts';
import { assertShareNotAlreadyHeld } from '../../joining/reject-reused-share.ts';
import {
  findOwnEncryptedShare,
  buildShareDecryptionReceipt,
  buildShareSubmissionReceipt,
  validateInvitationRoster,
} from '../../joining/build-custodian-receipt.ts';
import type { ShareSubmissionJournal } from '../../joining/share-submission-journal.ts';
import {
  verifyClusterMatchesInvitation,
  type InvitationContext,
  assertInvitationCurrent,
  StaleInvitationError,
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
  type CeremonyClusterOrNamespace,
} from '../../../ceremony-protocol/cli/resolve-cluster-or-namespace.ts';
import type { CustodianAuthenticator } from './custodian-auth.ts';
import type { RequestedShare } from './read-share.ts';
import { chooseReceiptSigningKey, listInvitedCustodians, type JoiningCustodian } from './identify-custodian.ts';
import type { RemoteScript } from '../../../ceremony-protocol/scripts/remote-scripts.ts';
import { findRosterEntryByCustodian } from '../../../ceremony-protocol/roster/roster.ts';
import type { ScriptReview, ShareUse } from '../../decision/facts.ts';
import { readServerFacts } from '../../decision/read-server-facts.ts';
import { requireShareUse } from '../../decision/require-share-use.ts';
import { findShareOrigin } from '../../joining/share-origin.ts';
import { keepOwnReceipt } from '../../store/joined-ceremonies.ts';
import { CUSTODIAN_RECEIPT_SSH_SIGNATURE_NAMESPACE } from '../../../record/signatures.ts';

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
  readonly review: ScriptReview;
  readonly signsRecord: boolean;
  /** Asks the custodian to agree to the use that the decision allows, before the share is read. Throws to refuse. */
  readonly confirm: (use: ShareUse) => Promise<void>;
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
 * Responds to one invitation: decides, asks the custodian, submits the share and signs the receipt. Each stage is
 * journaled before the next begins, so that a second call resumes and never submits a share that would count twice.
 */
export async function answerCeremonyInvitation(
  joinContext: CeremonyJoinContext,
  invitation: CeremonyInvitation,
  options: StepOptions,
): Promise<SignedCustodianReceipt> {
  const { context, participant, script, cluster, login } = joinContext;
  const { journal, review, signsRecord } = options;
  const { name: custodian, home } = participant;
  assertInvitationCurrent(home, invitation);
  assertCeremonyScriptNamespaceMatches(cluster, invitation.namespace);
  const target = await resolveCeremonyClusterOrNamespace(context, cluster, invitation.namespace, (peer) =>
    login.login(peer, invitation),
  );
  const { signal } = context;
  const step: Step = { ...target, invitation, script, custodian, signal, review, signsRecord };
  if (invitation.task.give === 'proof') findOwnEncryptedShare(step);
  else validateInvitationRoster(step, target.roster);
  // A rotation's script may replace a custodian's SSH key, or leave out the one in the roster.
  const listedKeys = [
    ...listInvitedCustodians(invitation, script).filter(({ name }) => name === custodian),
    findRosterEntryByCustodian(target.roster, custodian),
  ].flatMap((one) => one?.ssh ?? []);
  const key = chooseReceiptSigningKey(participant, listedKeys);

  const saved = await journal.read();
  if (saved.kind === 'done') return saved;
  const body = saved.kind === 'answered' ? saved.body : await useShare(participant, step, options, saved.kind);
  await journal.answered(body);
  const signature = await key.sign(CUSTODIAN_RECEIPT_SSH_SIGNATURE_NAMESPACE, serialiseCustodianReceiptBody(body));
  const line = await journal.done(body, signature);
  await keepOwnReceipt(home, invitation, custodian, line);
  return { body, line };
}

type Step = InvitationContext & CeremonyClusterOrNamespace;

async function decide(participant: JoiningCustodian, step: Step): Promise<ShareUse> {
  const { invitation, script, review, roster, cluster } = step;
  await assertNamespaceSealStatusReadable(step, step.signal);
  const server = await readServerFacts(step, invitation.task, await verifyClusterMatchesInvitation(step));
  const share = await findShareOrigin(participant, invitation, roster);
  const peers = cluster.peers.map(({ name }) => name);
  return requireShareUse(
    invitation,
    { script, review, roster, share, peers, namespaces: cluster.namespaces ?? [] },
    server,
  );
}

async function useShare(
  participant: JoiningCustodian,
  step: Step,
  options: StepOptions,
  progress: 'nothing' | 'sending',
): Promise<CustodianReceiptBody> {
  const { invitation, cluster, otherRosters } = step;
  const { x = '', fingerprint } = findRosterEntryByCustodian(invitation.roster, step.custodian) ?? {};
  const toReceipt = (responses: ShareSubmissionResponses): CustodianReceiptBody =>
    buildShareSubmissionReceipt(step, x, fingerprint?.sha256 ?? '', responses);
  let use: ShareUse;
  try {
    use = await decide(participant, step);
  } catch (error) {
    // The share of the interrupted attempt may have completed the operation.
    if (progress === 'sending' && error instanceof StaleInvitationError)
      return toReceipt(describeLostResponse(step, invitation.task.give));
    throw error;
  }
  await options.confirm(use);
  if (use.use === 'decrypt') return proveShare(participant, step, use, options);
  const roster = validateInvitationRoster(step, step.roster);
  const clusterNames = [cluster.name, step.roster?.cluster ?? cluster.name];
  const share = await options.readShare({ roster, otherRosters, clusterNames, origin: use.share });
  try {
    if (progress === 'nothing' && use.use !== 'compare') await options.waitForTurn?.();
    await options.journal.sending();
    return toReceipt(await (progress === 'sending' ? resumeShareSubmission : submitCustodianShare)(step, use, share));
  } finally {
    share.bytes.wipe();
  }
}

/**
 * Decrypts and stores the new share, and returns the receipt with the proof of decryption. The share is stored before
 * the proof is signed, because the last proof lets the ceremony put the new shares into effect.
 */
async function proveShare(
  { keys, home, name: holder }: JoiningCustodian,
  invitationContext: Step,
  use: ShareUse,
  { onNewShare }: StepOptions,
): Promise<CustodianReceiptBody> {
  const { roster, otherRosters } = invitationContext;
  const message = new Uint8Array(Buffer.from(findOwnEncryptedShare(invitationContext).ciphertext, 'base64'));
  const share = await decryptIssuedShare(message, { kind: 'keys', keys });
  let body: CustodianReceiptBody;
  try {
    await assertShareNotAlreadyHeld(
      home,
      share,
      { cluster: invitationContext.cluster.name, ceremony: invitationContext.invitation.ceremony },
      [...otherRosters, ...(roster === undefined ? [] : [roster])],
    );
    body = buildShareDecryptionReceipt(
      invitationContext,
      share,
      message,
      await submitCustodianShare(invitationContext, use, share),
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
