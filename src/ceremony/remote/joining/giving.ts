import { QuorateError, rethrowBug } from '../../../core/errors.ts';
import type { Peer, SealStatus, Session } from '../../../vault/peer.ts';
import { SealFailure } from '../../../vault/seal-failure.ts';
import { withActive } from '../../leadership.ts';
import type { Answer, Made, QuorumOperation } from '../../quorum/operation.ts';
import { ServerOperation } from '../../quorum/server-operation.ts';
import type { Share } from '../../share.ts';
import { PeerUnseal } from '../../unseal/peer-unseal.ts';
import { wholeNamespace } from '../../unseal/takers.ts';
import type { ReceiptBody, Said } from '../receipt.ts';
import type { Task } from '../task.ts';
import { type Joining, VoidInvitation } from './surroundings.ts';

/** Of a peer that wants no share. */
const OPEN = 'the peer was already unsealed';

/** What a receipt says of the servers' answers. */
export type Answers = Pick<ReceiptBody, 'said' | 'issued' | 'encoded'>;

/** What the share was for is no longer there; nothing was counted. */
interface Gone {
  readonly gone: string;
}

/**
 * Gives a share straight to the servers, once, and says what they answered. Never cut short by a signal: it could have
 * been counted.
 * @throws QuorateError `not-ready` when what the invitation is for is gone: nothing was counted; `outcome-unknown` when
 *   no answer came, and `giveAgain` can find out what became of the share.
 */
export async function giveRemotely(joining: Joining, share: Share): Promise<Answers> {
  const outcome = await give(joining, share);
  if ('gone' in outcome) throw new VoidInvitation(outcome.gone);
  return outcome;
}

async function give(joining: Joining, share: Share): Promise<Answers | Gone> {
  const { task } = joining.invitation;
  if (task.give === 'nothing' || task.give === 'proof' || task.give === 'backup-piece') {
    return { said: [{ peer: 'this machine', request: 'none', answer: 'elsewhere' }] };
  }
  if (task.give === 'unseal') return giveToSealed(joining, task, share);
  return withActive(joining, async (session) => {
    const operation = await operationOf(session, task);
    const answer = await operation.give(share, task.nonce);
    if (answer.kind === 'gone') return { gone: `the operation on ${operation.peer} is no longer in progress` };
    if (answer.kind === 'unclear' && operation.knowsShares) throw unanswered(operation.peer, answer.why);
    const made = answer.kind === 'complete' ? madeOf(answer.made) : {};
    return { said: [saidOf(operation, answer, task.nonce)], ...made };
  });
}

/** A server's answer as a receipt has it. */
function saidOf({ peer, request }: QuorumOperation, answer: Answer, nonce: string): Said {
  const place = { peer, request, ...(nonce === '' ? {} : { nonce }) };
  switch (answer.kind) {
    case 'counted':
      return { ...place, answer: 'counted', progress: answer.progress };
    case 'again':
    case 'complete':
    case 'opening':
    case 'wrong set':
      return { ...place, answer: answer.kind };
    case 'unclear':
      return unclear(peer, request, answer.why);
    case 'ended':
    case 'gone':
      // With this share, or with another one meanwhile: only its own giver knows.
      return unclear(peer, request, 'the threshold had already been reached');
  }
}

function operationOf(
  session: Session,
  task: Exclude<Task, { give: 'unseal' | 'nothing' | 'proof' | 'backup-piece' }>,
): Promise<ServerOperation> {
  const { give: what, nonce } = task;
  const purpose = what === 'root-token' ? 'generate-root' : task.purpose;
  return ServerOperation.on(session, purpose, { nonce, verifies: what === 'verification' });
}

function madeOf({ issued, encoded }: Made): Omit<Answers, 'said'> {
  if (encoded !== undefined) return { encoded };
  if (issued === undefined || issued.shares.length === 0) return {};
  return { issued: { ...issued, shares: [...issued.shares], fingerprints: [...issued.fingerprints] } };
}

/**
 * After a share was given and no answer was read. A server says of a share whether it has it already; a new share
 * counts twice that is given twice (OpenBao 2.7.2), so that there it is only looked. Where all is over by now, what
 * became of the share is `unclear`.
 * @throws QuorateError as `giveRemotely`, but `not-ready` only while no peer leads.
 */
export async function giveAgain(joining: Joining, share: Share): Promise<Answers> {
  const { task } = joining.invitation;
  const why = 'no response was received when the share was sent';
  if (task.give !== 'verification') {
    const outcome = await give(joining, share);
    if ('gone' in outcome) {
      return {
        said: [unclear(joining.cluster.peers[0]?.name ?? '', task.give, `${why}, and the operation has ended`)],
      };
    }
    if (task.give !== 'unseal') return outcome;
    // A peer that is open by now may have been opened by this share.
    return { said: outcome.said.map((one) => (one.answer === 'refused' ? { ...one, answer: 'unclear' } : one)) };
  }
  return withActive(joining, async (session) => {
    const operation = await operationOf(session, task);
    const { state, progress } = await operation.status();
    const found = state === 'gone' ? {} : { progress };
    return { said: [{ ...unclear(operation.peer, operation.request, why), nonce: task.nonce, ...found }] };
  });
}

async function giveToSealed(
  { cluster, signal }: Joining,
  task: Extract<Task, { give: 'unseal' }>,
  share: Share,
): Promise<Answers> {
  const peers =
    cluster.namespace === undefined
      ? cluster.peers.filter(({ name }) => task.peers.includes(name))
      : [wholeNamespace({ cluster, signal }, cluster.namespace)];
  const sealFailures: QuorateError[] = [];
  const said = await Promise.all(peers.map((peer) => unsealOne(peer, share, sealFailures)));
  const silent = said.filter(({ answer, why }) => answer === 'unclear' || (answer === 'refused' && why !== OPEN));
  const [first] = silent;
  if (first !== undefined && silent.length === said.length) {
    throw sealFailures[0] ?? unanswered(first.peer, first.why ?? '');
  }
  return { said };
}

async function unsealOne(peer: Peer, share: Share, sealFailures: QuorateError[]): Promise<Said> {
  const refused = { peer: peer.name, request: `POST ${peer.unsealPath}`, answer: 'refused' } as const;
  let seal: SealStatus;
  try {
    seal = await peer.sealStatus();
  } catch (error) {
    rethrowBug(error);
    return { ...refused, why: shortened(error.message) };
  }
  if (!seal.sealed) return { ...refused, why: OPEN };
  const operation = new PeerUnseal(peer, seal);
  try {
    return saidOf(operation, await operation.give(share), operation.seal.nonce);
  } catch (error) {
    if (!(error instanceof SealFailure)) throw error;
    sealFailures.push(error);
    return { ...refused, why: shortened(error.message) };
  }
}

/** No receipt is signed for what the servers can still be asked. */
function unanswered(peer: string, why: string): QuorateError {
  return new QuorateError('outcome-unknown', `${peer} did not confirm whether it accepted the share: ${why}`, {
    hint: 'Run the same quorate ceremony join again: it checks the server, and resends the share if it did not arrive.',
  });
}

function unclear(peer: string, request: string, why: string): Said {
  return { peer, request, answer: 'unclear', why: shortened(why) };
}

function shortened(text: string): string {
  return text.replaceAll(/\s+/g, ' ').slice(0, 300);
}
