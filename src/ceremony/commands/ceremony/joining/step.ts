import type { ConnectedCluster } from '../../../../cli/connect-cluster.ts';
import type { Context } from '../../../../cli/context.ts';
import { QuorateError } from '../../../../core/errors.ts';
import { saveShare } from '../../../custodian/share-store.ts';
import type { LoadedScript } from '../../../load.ts';
import type { Invitation } from '../../../remote/invitation.ts';
import { findEntry } from '../../../remote/joining/consent.ts';
import { giveAgain, giveRemotely } from '../../../remote/joining/giving.ts';
import { assertNewShare } from '../../../remote/joining/new-share.ts';
import { ownMessage, proofOf, receiptOf, rosterFor } from '../../../remote/joining/joining.ts';
import type { Journal } from '../../../remote/joining/journal.ts';
import { lookAtTask } from '../../../remote/joining/looking.ts';
import { compareCluster, joinedNamespace, type Joining } from '../../../remote/joining/surroundings.ts';
import { type ReceiptBody, receiptBytes } from '../../../remote/receipt.ts';
import type { Share } from '../../../share.ts';
import { openShare } from '../../custodian/opening.ts';
import { ceremonyPlace, refuseOtherNamespace, refuseWithoutSeal } from '../place.ts';
import type { CustodianLogin } from './login.ts';
import type { WantedShare } from './own-share.ts';
import { chooseSigningKey, listPeople, type Participant } from './participant.ts';

/** The parts of a `ceremony join` that are the same for every invitation. */
export interface JoinSetting {
  readonly context: Context;
  readonly participant: Participant;
  readonly loaded: LoadedScript;
  /** From the custodian's own quorate.yaml. */
  readonly cluster: ConnectedCluster;
  readonly login: CustodianLogin;
}

interface StepOptions {
  readonly journal: Journal;
  /** Called after the servers were checked and before the share is read. It throws to refuse. */
  readonly review?: (joining: Joining, serverState: readonly string[]) => Promise<void>;
  /** Returns the custodian's share, checked against the roster. */
  readonly readShare: (request: WantedShare) => Promise<Share>;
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
  setting: JoinSetting,
  invitation: Invitation,
  options: StepOptions,
): Promise<SignedReceipt> {
  const { context, participant, loaded, cluster, login } = setting;
  const { journal } = options;
  const { signal } = context;
  const known = (cluster.config?.namespaces ?? []).map(({ path }) => path);
  const namespace = joinedNamespace(invitation, loaded, known);
  refuseOtherNamespace(cluster, namespace);
  const place = await ceremonyPlace(context, cluster, namespace, (peer) => login.login(peer, invitation));
  const custodian = participant.name;
  const joining: Joining = { invitation, loaded, custodian, cluster: place.cluster, signal, login: place.login };
  const roster = invitation.task.give === 'proof' ? undefined : rosterFor(joining, place.roster);
  const message = roster === undefined ? ownMessage(joining) : undefined;
  // A rotation's script may leave out the SSH key of a custodian who keeps the one in the roster.
  const listed = listPeople(invitation, loaded).find(({ name }) => name === custodian)?.ssh;
  const key = chooseSigningKey(participant, listed ?? findEntry(place.roster, custodian)?.ssh);
  const sign = async (body: ReceiptBody): Promise<SignedReceipt> => ({
    body,
    line: await journal.done(body, await key.sign(receiptBytes(body))),
  });

  const before = await journal.read();
  if (before.kind === 'done') return before;
  if (before.kind === 'answered') return sign(before.body);
  await refuseWithoutSeal(place, signal);
  const surveys = await compareCluster(joining);
  const serverState = before.kind === 'sending' ? [] : await lookAtTask(joining, surveys);
  await options.review?.(joining, serverState);

  const { otherRosters = [] } = place;
  const clusterNames = [place.cluster.name, place.roster?.cluster ?? place.cluster.name];
  let body: ReceiptBody;
  if (message !== undefined)
    body = await proveShare(participant, joining, message.ciphertext, { ...options, otherRosters });
  else if (roster === undefined) throw new QuorateError('bug', 'the invitation requests neither a share nor a proof');
  else {
    const { wanted } = invitation;
    const share = await options.readShare({ roster, otherRosters, clusterNames, wanted });
    try {
      if (before.kind === 'nothing' && invitation.task.give !== 'nothing') await options.waitForTurn?.();
      await journal.sending();
      const answers = before.kind === 'sending' ? await giveAgain(joining, share) : await giveRemotely(joining, share);
      body = receiptOf(joining, share.x, findEntry(roster, custodian)?.fingerprint.sha256 ?? '', answers);
    } finally {
      share.bytes.wipe();
    }
  }
  await journal.answered(body);
  return sign(body);
}

/** The share is stored before the proof exists: with the last proof, the ceremony can put it into effect. */
async function proveShare(
  { keys, home, name: holder }: Participant,
  joining: Joining,
  ciphertext: string,
  { onNewShare, otherRosters }: StepOptions & Pick<WantedShare, 'otherRosters'>,
): Promise<ReceiptBody> {
  const message = new Uint8Array(Buffer.from(ciphertext, 'base64'));
  const share = await openShare(message, { kind: 'keys', keys });
  let body: ReceiptBody;
  try {
    await assertNewShare(
      home,
      share,
      { cluster: joining.cluster.name, ceremony: joining.invitation.ceremony },
      otherRosters,
    );
    body = proofOf(joining, share, message, await giveRemotely(joining, share));
  } finally {
    share.bytes.wipe();
  }
  const { generation, ceremony } = joining.invitation;
  const fingerprint = { salt: body.proof?.salt ?? '', sha256: body.fingerprint.slice('sha256:'.length) };
  const entry = { cluster: joining.cluster.name, holder, ceremony, x: body.x, fingerprint };
  // Invitations of earlier versions name no generation. Their join is for one step, which keeps a copy.
  if (generation !== undefined) await saveShare(home, { ...entry, generation }, message);
  await onNewShare?.(message);
  return body;
}
