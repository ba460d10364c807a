import { join } from 'node:path';
import { defined } from '../../core/defined.ts';
import { assertFault, isQuorateError, QuorateError, rethrowBug } from '../../core/errors.ts';
import { readText } from '../../core/files/files.ts';
import type { Run } from '../kind.ts';
import { clusterLeader } from '../leadership.ts';
import { type PeerSurvey, surveyCluster } from '../survey.ts';
import { type LineOf, linesOf, openingOf } from '../record/events.ts';
import { administratorOf } from '../record/participants.ts';
import { SCRIPT_FILE } from '../record/folder.ts';
import type { ShareSet } from '../quorum/share-set.ts';
import type { RemoteCustodians } from './custodians.ts';
import type { Signer } from './check.ts';
import { type HandedOut, handedOut, INVITATION } from './handed-out.ts';
import { type Invitation, invitationDigest, normaliseInvitation } from './invitation.ts';
import { issueSessionTickets, needsReissue } from './session-tickets.ts';
import { purposeOf, type Task } from './task.ts';
import { pinTickets, ticketLoginOf } from './tickets.ts';
import { isOpenToAnybody } from '../../vault/unauthenticated.ts';

/** What is true of every ticket, and what the report says. */
const TICKETS =
  'custodians have tickets for this ceremony: the audit log names them. The issuer could also use the tickets, so the signed receipts are the evidence';

const NO_TICKETS =
  'This invitation has no tickets. If the server requires a token, each custodian needs their own credentials, or a ticket from quorate custodian ticket.';

/** How often a set of shares has turned out wrong; a resumed ceremony counts the same. */
export function roundOf(run: Run): number {
  return linesOf(run.events, 'share.refused').filter(({ reason }) => reason === 'shares-wrong').length;
}

function currentStep(run: Run): LineOf<'step.started'> {
  const started = linesOf(run.events, 'step.started').at(-1);
  if (started === undefined) throw new QuorateError('bug', 'an invitation was created before the first step');
  return started;
}

/**
 * The nonce of the last invitation in this step to give this, where it is this ceremony's own: with it a resumed
 * ceremony takes receipts for an invitation from before. Undefined where there is none, or something was issued since.
 */
export function standingNonce(run: Run, give: Task['give']): string | undefined {
  const { id } = currentStep(run);
  const { namespace = '' } = run.cluster;
  const before = handedOut(run.events).filter((one) => one.namespace === namespace);
  const last = before.findLast((one) => one.give === give && one.step === id);
  const issued = run.events.findLastIndex(({ event }) => event === 'share.issued');
  return last === undefined || last.index < issued ? undefined : last.nonce;
}

/**
 * Signs and records an invitation, with tickets that work for it.
 * @throws QuorateError `roster-invalid` when nobody has an SSH key.
 */
export async function createInvitation(
  run: Run,
  remote: RemoteCustodians,
  { task, set, generation }: { readonly task: Task; readonly set: ShareSet; readonly generation?: number | undefined },
  signers: readonly Signer[],
): Promise<Invitation> {
  const without = signers.filter(({ ssh }) => ssh === undefined).map(({ holder }) => holder);
  if (without.length === signers.length) {
    throw new QuorateError(
      'roster-invalid',
      'no custodian has an SSH key in the roster, so no receipt can be verified',
      { hint: 'Have the custodians enroll with --ssh-key, or add their keys to the script under ssh.' },
    );
  }
  if (without.length > 0)
    run.people.say(`  ${without.join(', ')}: no SSH key is registered, so their receipts cannot be verified.`);
  const { id: ceremony } = openingOf(run.events);
  const started = currentStep(run);
  const surveys = await surveyCluster(run);
  const clusterId = surveys.find(({ seal }) => seal?.clusterId !== undefined)?.seal?.clusterId;
  await provideTickets(run, remote, task, surveys);
  const draft: Invitation = {
    invitation: 1,
    ceremony,
    ...defined({ administrator: administratorOf(run.events), namespace: run.cluster.namespace }),
    script: await readText(join(run.folder, SCRIPT_FILE)),
    step: { number: started.step, id: started.id, title: started.title },
    task,
    round: roundOf(run),
    ...defined({ clusterId }),
    peers: run.cluster.peers.map(({ name, certificate }) => ({
      name,
      ...defined({ certificate }),
    })),
    wanted: set.name,
    ...defined({ roster: set.roster }),
    rehearsal: ceremony.includes('-rehearsal-'),
    ...defined({ generation, tickets: remote.tickets?.tickets }),
  };
  const invitation = remote.key.sign('invitation', normaliseInvitation(draft));
  const { give, nonce } = task;
  await run.record({
    event: 'check',
    code: INVITATION,
    ok: true,
    finding: `custodians were invited to take part from their own machines (${give})`,
    facts: {
      digest: invitationDigest(invitation),
      give,
      step: started.id,
      nonce,
      ...defined({ namespace: run.cluster.namespace }),
    },
  });
  // Whoever has the invitation may use their ticket at once.
  await bindTickets(run, invitation);
  return invitation;
}

/** From the first operation that takes a token on, every invitation has tickets: they also open the mailbox. */
async function provideTickets(
  run: Run,
  remote: RemoteCustodians,
  { give }: Task,
  surveys: readonly PeerSurvey[],
): Promise<void> {
  const active = surveys.find(({ state }) => state === 'active')?.peer;
  if (active === undefined || run.cluster.namespace !== undefined) return;
  if (remote.tickets !== undefined && !needsReissue(remote.tickets)) return;
  const earlier = handedOut(run.events).filter(({ namespace }) => namespace === '');
  if (![{ give, namespace: '' }, ...earlier].some(wantsTickets)) return;
  try {
    remote.tickets = (await issueSessionTickets(run, active)) ?? remote.tickets;
    if (remote.tickets !== undefined) await recordTicketUse(run);
    // A resumed ceremony has no preflight, and may have begun without remote custodians.
    else if (linesOf(run.events, 'ceremony.resumed').length > 0) run.people.say(`  ${NO_TICKETS}`);
  } catch (error) {
    assertFault(error);
    if (error.code === 'cancelled' || error.code === 'record-invalid') throw error;
    // A ceremony without a login has no tickets to issue.
    if (error.code !== 'token-missing')
      run.people.say(`  This invitation has no new tickets: ${error.message}. ${error.hint ?? ''}`);
  }
}

async function recordTicketUse(run: Run): Promise<void> {
  if (linesOf(run.events, 'tickets.bound').length === 0) await run.record({ event: 'tickets.bound', meaning: TICKETS });
}

/** Whether a ticket is of use for what was asked: of a namespace nobody sees anything without a token. */
export function wantsTickets({ give, namespace }: Pick<HandedOut, 'give' | 'namespace'>): boolean {
  return namespace !== '' || ['rotation', 'verification', 'root-token'].includes(give);
}

/** Says in the record that there are tickets, should they have been issued after the invitation. Never throws for a server's fault. */
export async function noteTickets(run: Run, invitation: Invitation): Promise<void> {
  await bindTickets(run, invitation).catch((error: unknown) => {
    rethrowBug(error);
  });
}

async function bindTickets(run: Run, invitation: Invitation): Promise<void> {
  const { namespace, home = '' } = run.cluster;
  if (!wantsTickets({ give: invitation.task.give, namespace: namespace ?? '' })) return;
  const peer = await clusterLeader(run);
  const purpose = purposeOf(invitation.task);
  if (purpose !== undefined && (await isOpenToAnybody(peer, purpose, run.signal))) return;
  const session = await run.login(peer);
  try {
    const bound = await pinTickets(ticketLoginOf(session.inNamespace(home), run.folder), invitation, home);
    if (bound === true) await recordTicketUse(run);
  } catch (error) {
    if (!isQuorateError(error, 'denied')) throw error;
    run.people.say(`  ${error.message}: the tickets are still bound to the previous operation. ${error.hint ?? ''}`);
  } finally {
    session.close();
  }
}
