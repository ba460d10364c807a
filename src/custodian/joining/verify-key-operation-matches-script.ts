import { QuorateError } from '../../core/errors.ts';
import { apiCall } from '../../vault/api/node-vault-commands.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import { withActivePeerSession } from '../../ceremony-protocol/cluster/active-node.ts';
import { RotationOperation } from '../../ceremony-protocol/operations/rotation-api.ts';
import { getResponseData } from '../../vault/responses/parse.ts';
import { describePeerState, type PeerStatus } from '../../ceremony-protocol/cluster/peer-status.ts';
import type { CustodianTask } from '../../ceremony-protocol/messages/custodian-task.ts';
import { type InvitationContext, StaleInvitationError } from './verify-cluster.ts';
import { readRootGenerationStatus } from '../../ceremony-protocol/operations/root-generation-status.ts';
import { listCeremonyScriptCustodians } from '../../ceremony-protocol/scripts/common-fields.ts';

/**
 * Compares the operation in progress on the servers with the script in the invitation.
 * @returns lines that describe the operation to the custodian.
 * @throws QuorateError `not-ready` if there is no such operation; `invitation-invalid` if it differs from the script.
 */
export async function verifyKeyOperationMatchesScript(
  context: InvitationContext,
  statuses: readonly PeerStatus[],
): Promise<readonly string[]> {
  const { task } = context.invitation;
  switch (task.give) {
    case 'unseal':
      return statuses
        .filter(({ peer }) => peer.namespace !== '' || task.peers.includes(peer.name))
        .map((status) => `${status.peer.name}   ${describePeerState(status)}`);
    case 'rotation':
      return withActivePeerSession(context, (session) => checkRotation(context, task, session));
    case 'verification':
      return withActivePeerSession(context, (session) => checkVerification(context, task, session));
    case 'root-token':
      return withActivePeerSession(context, (session) => checkRootGeneration(task, session));
    case 'nothing':
      return ['nothing is sent: your share is compared with the custodian roster on this machine'];
    case 'proof':
      return ['nothing is sent: your new share is decrypted on this machine'];
    case 'backup-piece':
      return [];
  }
}

async function checkRotation(
  { script }: InvitationContext,
  task: Extract<CustodianTask, { give: 'rotation' }>,
  session: PeerSession,
): Promise<readonly string[]> {
  const operation = await RotationOperation.on(session, task.purpose);
  const status = await operation.status();
  if (!status.started || status.nonce !== task.nonce) {
    throw new StaleInvitationError(`${operation.peer} has no key operation in progress with nonce ${task.nonce}`);
  }
  const raw = getResponseData(await session.request(...apiCall('readRotationStatus', { operation: operation.path })));
  const { shares, threshold, seal } = script as { shares?: number; threshold?: number; seal?: string };
  const size = `${status.threshold} of ${status.shares}`;
  const progressText = `${operation.peer} has ${status.progress} of ${status.required} shares`;
  const issuesShares = task.use === 'drill' || seal !== 'auto';
  if (issuesShares && raw['verification_required'] !== true)
    throw createScriptMismatchError('the new shares would take effect without verification');
  if (task.use === 'drill') {
    if (size !== '1 of 1')
      throw createScriptMismatchError(
        `a drill must be a test rotation to 1 of 1 shares, but this rotation would issue ${size} shares`,
      );
    return [`a drill: a test rotation that is cancelled before it takes effect; ${progressText}`];
  }
  if (!issuesShares) return [`a root key rotation that issues no new shares; ${progressText}`];
  if (status.shares !== shares || status.threshold !== threshold) {
    throw createScriptMismatchError(`the rotation would issue ${size} shares`);
  }
  const keys = Array.isArray(raw['pgp_fingerprints']) ? raw['pgp_fingerprints'].map((one) => String(one)) : [];
  const expected = listCeremonyScriptCustodians(script).map(({ pgp }) => pgp?.fingerprint ?? '');
  if (keys.join().toUpperCase() !== expected.join().toUpperCase()) {
    throw createScriptMismatchError("the rotation would encrypt the new shares to keys other than the script's");
  }
  return [`a rotation to ${size} new shares, encrypted to the keys in the ceremony script; ${progressText}`];
}

async function checkVerification(
  { script }: InvitationContext,
  task: Extract<CustodianTask, { give: 'verification' }>,
  session: PeerSession,
): Promise<readonly string[]> {
  const operation = await RotationOperation.on(session, task.purpose);
  const status = await operation.verification();
  if (status?.nonce !== task.nonce) {
    throw new StaleInvitationError(`${operation.peer} has no verification in progress with nonce ${task.nonce}`);
  }
  const { shares, threshold } = script as { shares?: number; threshold?: number };
  if (status.shares !== shares || status.threshold !== threshold) {
    throw createScriptMismatchError(
      `the rotation awaiting verification issued ${status.shares} shares with a threshold of ${status.threshold}`,
    );
  }
  return [
    `the new shares take effect once ${status.threshold} are submitted; ` + `${operation.peer} has ${status.progress}`,
  ];
}

async function checkRootGeneration(
  task: Extract<CustodianTask, { give: 'root-token' }>,
  session: PeerSession,
): Promise<readonly string[]> {
  const { started, nonce, progress, required } = await readRootGenerationStatus(session);
  const { name } = session.peer;
  if (!started || nonce !== task.nonce)
    throw new StaleInvitationError(`${name} has no root token generation in progress with nonce ${task.nonce}`);
  return [
    `generation of a root token for the actions in the ceremony script; ${name} has ${progress} of ${required} shares`,
  ];
}

function createScriptMismatchError(why: string): QuorateError {
  return new QuorateError(
    'invitation-invalid',
    `the key operation in progress does not match the ceremony script: ${why}`,
    {
      hint: 'Do not send your share. Warn the other custodians that an unapproved operation was started.',
    },
  );
}
