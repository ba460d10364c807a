import { QuorateError } from '../../../core/errors.ts';
import { apiCall } from '../../../vault/api/commands.ts';
import type { Session } from '../../../vault/peer.ts';
import { withActive } from '../../leadership.ts';
import { custodiansOf } from '../../load.ts';
import { readAttempt } from '../../root-generation/attempt.ts';
import { RotationOperation } from '../../rotation/operation.ts';
import { payloadOf } from '../../../vault/responses.ts';
import { describeState, type PeerSurvey } from '../../survey.ts';
import type { Task } from '../task.ts';
import { type Joining, VoidInvitation } from './surroundings.ts';

/**
 * What the servers say of the operation that a custodian is invited to, compared with the script that they read.
 * @returns lines for the custodian.
 * @throws QuorateError `not-ready` when there is no such operation; `invitation-invalid` when it is not the script's.
 */
export async function lookAtTask(joining: Joining, surveys: readonly PeerSurvey[]): Promise<readonly string[]> {
  const { task } = joining.invitation;
  switch (task.give) {
    case 'unseal':
      return surveys
        .filter(({ peer }) => peer.namespace !== '' || task.peers.includes(peer.name))
        .map((survey) => `${survey.peer.name}   ${describeState(survey)}`);
    case 'rotation':
      return withActive(joining, (session) => lookAtRotation(joining, task, session));
    case 'verification':
      return withActive(joining, (session) => lookAtVerification(joining, task, session));
    case 'root-token':
      return withActive(joining, (session) => lookAtGeneration(task, session));
    case 'nothing':
      return ['nothing is sent: your share is compared with the roster on this machine'];
    case 'proof':
      return ['nothing is sent: your new share is decrypted on this machine'];
    case 'backup-piece':
      return [];
  }
}

async function lookAtRotation(
  { loaded }: Joining,
  task: Extract<Task, { give: 'rotation' }>,
  session: Session,
): Promise<readonly string[]> {
  const operation = await RotationOperation.on(session, task.purpose);
  const status = await operation.status();
  if (!status.started || status.nonce !== task.nonce) {
    throw new VoidInvitation(`${operation.peer} has no operation in progress with nonce ${task.nonce}`);
  }
  const raw = payloadOf(await session.request(...apiCall('readRotationStatus', { operation: operation.path })));
  const { shares, threshold, seal } = loaded.script as { shares?: number; threshold?: number; seal?: string };
  const size = `${status.threshold} of ${status.shares}`;
  const counted = `${operation.peer} has ${status.progress} of ${status.required} shares`;
  const issues = task.use === 'drill' || seal !== 'auto';
  if (issues && raw['verification_required'] !== true)
    throw otherThanScript('it would take effect without verification');
  if (task.use === 'drill') {
    if (size !== '1 of 1')
      throw otherThanScript(`it would issue ${size} shares, but a drill issues one throwaway share`);
    return [`a drill: it issues one throwaway share, and is then cancelled; ${counted}`];
  }
  if (!issues) return [`a new root key, which issues no shares; ${counted}`];
  if (status.shares !== shares || status.threshold !== threshold) {
    throw otherThanScript(`it would issue ${size} shares`);
  }
  const keys = Array.isArray(raw['pgp_fingerprints']) ? raw['pgp_fingerprints'].map((one) => String(one)) : [];
  const expected = custodiansOf(loaded.script).map(({ pgp }) => pgp?.fingerprint ?? '');
  if (keys.join().toUpperCase() !== expected.join().toUpperCase()) {
    throw otherThanScript('it would encrypt the new shares to different keys');
  }
  return [`new shares, ${size}, encrypted to the keys in the script; ${counted}`];
}

async function lookAtVerification(
  { loaded }: Joining,
  task: Extract<Task, { give: 'verification' }>,
  session: Session,
): Promise<readonly string[]> {
  const operation = await RotationOperation.on(session, task.purpose);
  const status = await operation.verification();
  if (status?.nonce !== task.nonce) {
    throw new VoidInvitation(`${operation.peer} has no verification in progress with nonce ${task.nonce}`);
  }
  const { shares, threshold } = loaded.script as { shares?: number; threshold?: number };
  if (status.shares !== shares || status.threshold !== threshold) {
    throw otherThanScript(`it is for ${status.threshold} of ${status.shares} shares`);
  }
  return [
    `the new shares take effect once ${status.threshold} are submitted; ` + `${operation.peer} has ${status.progress}`,
  ];
}

async function lookAtGeneration(
  task: Extract<Task, { give: 'root-token' }>,
  session: Session,
): Promise<readonly string[]> {
  const { started, nonce, progress, required } = await readAttempt(session);
  const { name } = session.peer;
  if (!started || nonce !== task.nonce)
    throw new VoidInvitation(`${name} has no root token generation in progress with nonce ${task.nonce}`);
  return [`a root token, for the plan in the script; ${name} has ${progress} of ${required} shares`];
}

function otherThanScript(why: string): QuorateError {
  return new QuorateError('invitation-invalid', `the operation in progress does not match the script: ${why}`, {
    hint: 'Do not send your share. Warn the other custodians that an unapproved operation was started.',
  });
}
