import { existsSync } from 'node:fs';
import { rename, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import { QuorateError } from '../../../core/errors.ts';
import { toFileError } from '../../../core/files/file-errors.ts';
import { syncFolder } from '../../../core/files/files.ts';
import { findRecordedChecks } from '../../../record/events.ts';
import type { PeerSession } from '../../../vault/cluster/peer.ts';
import { waitUntilChangeVisible } from '../../../vault/setup/wait-until-visible.ts';
import { getManagedMpcNodeAuthRole } from '../../../wallet/setup/mpc-node-vault-resources.ts';
import {
  destroyNodeSecretId,
  getDestroySecretIdPath,
  listNodeSecretIds,
} from '../../../wallet/setup/old-secret-ids.ts';
import { issueSecretId } from '../../../wallet/setup/secret-ids.ts';
import type { MpcNode } from '../../../wallet/shares/mpc-node-types.ts';
import type { CeremonyContext } from '../../engine/ceremony-kind.ts';
import { isFailedCheckOverridden } from '../../preflight/findings.ts';
import { KEY_PINNED_CHECK } from './pin-signing-key.ts';
import { findWalletCheck, recordWalletCheck } from './recovery-context.ts';
import type { NodeWallet, ReplacementMachine } from './replacement-machine.ts';

export const LOGIN_REVOKED_CHECK = 'login-revoked';
const SECRET_ID_ISSUED_CHECK = 'secret-id-issued';
/** The preflight check of the token's access to a role. If its failure is accepted, revocation is a manual step. */
export const getRoleCheckCode = (wallet: string): string => `role-${wallet}`;

/** An AppRole whose SecretIDs quorate can replace. */
interface NodeAppRole {
  readonly path: string;
  readonly file: string;
  readonly tokenTtl: string;
  /** True if a SecretID can be used up, or can expire while the ceremony waits. */
  readonly isLimited: boolean;
}

export function findAppRole({ name, nodeConfig, secretIdFile }: NodeWallet, node: string): NodeAppRole | undefined {
  const managed = getManagedMpcNodeAuthRole(name, node, nodeConfig);
  if (managed?.role.method !== 'approle' || secretIdFile === undefined) return undefined;
  const { role, path } = managed;
  const isLimited = role['secret-id-uses'] !== 0 || /[1-9]/.test(role['secret-id-ttl']);
  return { path, file: secretIdFile, tokenTtl: role.ttl, isLimited };
}

export function findRevocableRole(run: CeremonyContext, target: NodeWallet, node: string): NodeAppRole | undefined {
  return isFailedCheckOverridden(run, getRoleCheckCode(target.name)) ? undefined : findAppRole(target, node);
}

/** Revokes the old machine's login for each wallet, or has the administrator do so. */
export async function revokeLogins(run: CeremonyContext, machine: ReplacementMachine): Promise<void> {
  const { node } = machine;
  const targets = await machine.listWallets();
  const automatic = targets.filter((target) => findRevocableRole(run, target, node) !== undefined);
  const isConfirmed =
    findRecordedChecks(run.events, KEY_PINNED_CHECK).some(({ facts }) => facts?.['last epoch'] !== undefined) ||
    findRecordedChecks(run.events, SECRET_ID_ISSUED_CHECK).length > 0;
  if (automatic.length > 0 && !isConfirmed) {
    await machine.confirm(`Destroy all SecretIDs of ${node}, and issue new ones for this machine?`);
    machine.forgetLogins();
  }
  for (const target of automatic) await replaceSecretIds(run, machine, target);
  for (const target of targets.filter((one) => !automatic.includes(one))) {
    if (findWalletCheck(run, LOGIN_REVOKED_CHECK, target.name)?.ok !== true) await revokeManually(run, machine, target);
  }
}

/**
 * Ensures that the only SecretID of the node's role is one that this ceremony issued, and reads that back. A signing
 * key in an HSM can outlive its machine, so neither a SecretID's metadata nor an existing file shows who holds it.
 * Idempotent, and does nothing if revocation is a manual step.
 * @throws QuorateError `outcome-unknown` if another SecretID remains; as a request does.
 */
export async function replaceSecretIds(
  run: CeremonyContext,
  machine: ReplacementMachine,
  target: NodeWallet,
): Promise<void> {
  const { node } = machine;
  const role = findRevocableRole(run, target, node);
  if (role === undefined) return;
  const { signal } = run;
  const session = await machine.openAdminSession(target);
  const list = async (): Promise<string[]> =>
    ((await listNodeSecretIds(session, target, node, signal)) ?? []).map(({ accessor }) => accessor);
  const existing = await list();
  const issued = findWalletCheck(run, SECRET_ID_ISSUED_CHECK, target.name)?.facts?.['accessor'];
  const kept = existsSync(role.file) ? existing.find((accessor) => accessor === issued) : undefined;
  const old = existing.filter((accessor) => accessor !== kept);
  if (kept !== undefined && old.length === 0 && findWalletCheck(run, LOGIN_REVOKED_CHECK, target.name) !== undefined)
    return;
  await machine.announceWrites(session, [`${role.path}/secret-id`, getDestroySecretIdPath(role.path)]);
  const own = kept ?? (await issueIntoFile(run, session, target, node, role));
  for (const accessor of old) {
    await destroyNodeSecretId(session, role.path, accessor, signal);
    const what = `${node}'s SecretID for ${target.name} with the accessor ${accessor}`;
    await run.record({ event: 'destroyed', what, how: 'destroyed on the server, and looked up again' });
  }
  const hasOthers = (accessors: readonly string[]): boolean => accessors.some((one) => one !== own);
  await waitUntilChangeVisible(`another SecretID of ${node}`, list, hasOthers, { signal, what: 'deleted' });
  if (old.length === 0 && findWalletCheck(run, LOGIN_REVOKED_CHECK, target.name) !== undefined) return;
  await recordWalletCheck(
    run,
    LOGIN_REVOKED_CHECK,
    target.name,
    `only the new SecretID can log in as ${node}. The old machine's batch tokens cannot be revoked, and expire within ${role.tokenTtl}`,
    { 'destroyed': old.length, 'token ttl': role.tokenTtl },
  );
}

/** Issues a SecretID, and replaces the node's file atomically. @returns the accessor. */
async function issueIntoFile(
  run: CeremonyContext,
  session: PeerSession,
  { name, nodeConfig }: NodeWallet,
  node: string,
  { path: rolePath, file }: NodeAppRole,
): Promise<string> {
  const temporary = `${file}.new`;
  const rethrow = (error: unknown): never => {
    throw toFileError(file, error);
  };
  // An interrupted session may have left this file. Its SecretID is destroyed with the old ones.
  await rm(temporary, { force: true }).catch(rethrow);
  const signingKey = nodeConfig['signing-key'];
  const accessor = await issueSecretId(
    { node, session, rolePath, file: temporary, exists: false, signingKey },
    run.signal,
  );
  if (accessor === undefined)
    throw new QuorateError('server-response', `the response to POST ${rolePath}/secret-id contains no accessor`);
  await rename(temporary, file).catch(rethrow);
  await syncFolder(dirname(file));
  await recordWalletCheck(run, SECRET_ID_ISSUED_CHECK, name, `a new SecretID is in ${file}`, { accessor });
  return accessor;
}

export function describeManualRevocation({ name, nodeConfig }: NodeWallet, node: string): string {
  const method = nodeConfig.role?.method ?? nodeConfig.auth?.method;
  if (method === 'approle')
    return `Give this machine a new SecretID, and destroy the old machine's: quorate shares setup ${name} --node ${node} --secret-ids DIR --destroy-old-secret-ids`;
  const credentials: Partial<Record<string, string>> = {
    cert: 'certificate',
    kubernetes: 'service account token',
    jwt: 'JWT',
  };
  return `Revoke the ${credentials[method ?? ''] ?? 'credential'} with which ${node}'s old machine logs in for ${name}, or change the role to reject it. Revoke that machine's tokens too; batch tokens last until they expire.`;
}

/** Without the administrator's typed confirmation, the revocation stays unfinished, and the restore continues. */
async function revokeManually(run: CeremonyContext, machine: ReplacementMachine, target: NodeWallet): Promise<void> {
  const fix = describeManualRevocation(target, machine.node);
  run.people.say(`  quorate cannot revoke the old machine's login for ${target.name}. ${fix}`);
  const isRevoked = await run.people.acceptException('Is the login revoked? Leave empty to do it later.', 'revoked');
  machine.forgetLogins();
  if (isRevoked) await run.record({ event: 'people', say: fix, fields: { answer: 'revoked' } });
  await recordWalletCheck(
    run,
    LOGIN_REVOKED_CHECK,
    target.name,
    isRevoked
      ? "the administrator states that the old machine's login is revoked; quorate did not verify this"
      : { problem: "the old machine's login is not revoked", fix },
    { manual: true },
  );
}

/** Logs in as the node. A SecretID that an earlier login has used up, or that has expired, is replaced first. */
export function logInAsNode(run: CeremonyContext, machine: ReplacementMachine, target: NodeWallet): Promise<MpcNode> {
  return machine.logIn(target, async () => {
    if (findRevocableRole(run, target, machine.node)?.isLimited === true) await replaceSecretIds(run, machine, target);
  });
}
