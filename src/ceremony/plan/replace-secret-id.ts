import { dirname, resolve } from 'node:path';
import type { ReplaceSecretIdAction } from '../../ceremony-protocol/scripts/root-token-plan-schema.ts';
import { QuorateError, rethrowUnexpected } from '../../core/errors.ts';
import { ignoreMissingFile, readFileWithLimit, replaceFile } from '../../core/files/files.ts';
import { ensurePrivateFolder } from '../../core/files/make-folder.ts';
import { mapConcurrent } from '../../core/map-concurrent.ts';
import { Secret } from '../../core/secret.ts';
import { formatCount } from '../../core/text-layout.ts';
import { apiCall, writePath } from '../../vault/api/node-vault-commands.ts';
import { sendLoginRequest } from '../../vault/auth/login-request.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { recordAndShowNote } from '../engine/manual-steps.ts';
import { listTokenAccessors, lookUpToken } from '../root-generation/root-token-inventory.ts';

/** The code of the check that no earlier SecretID of the role exists any more. */
export const CEREMONY_LOGIN_REPLACED_CHECK = 'ceremony-login-replaced';

const MAX_CONCURRENT_LOOKUPS = 8;
/** A SecretID is a UUID, unless an operator chose another word. */
const SECRET_ID_FILE_CONTENT = /^\s*\S{0,256}\s*$/;

type Fields = Readonly<Record<string, unknown>> | null;

/**
 * Gives an AppRole role one new SecretID, and destroys all others and their tokens. The old SecretIDs are destroyed
 * only after the new one has logged in and is in its file. After an interruption, the action can simply be repeated.
 * @throws QuorateError `server-response`, `file-exists`, `denied`, `server-error`; file errors.
 */
export async function replaceSecretId(
  run: CeremonyContext,
  session: PeerSession,
  action: ReplaceSecretIdAction,
): Promise<void> {
  const file = resolve(run.scriptFolder, action['secret-id-file']);
  await assertHoldsOnlySecretId(file);
  await ensurePrivateFolder(dirname(file));
  const name = await findRoleName(run, session, action);
  const role = `${action.path}/role/${name}`;
  const write = async (path: string, body: Readonly<Record<string, unknown>>): Promise<Fields> => {
    const data = await session.write(path, body, { signal: run.signal });
    const request = `POST ${path}`;
    await run.record({ event: 'write', peer: session.peer.name, request, fields: Object.keys(body), status: 200 });
    return data as Fields;
  };
  const destroy = (one: string): Promise<unknown> =>
    write(`${role}/secret-id-accessor/destroy`, { secret_id_accessor: one });
  const listSecretIds = (): Promise<readonly string[]> => session.list(`${role}/secret-id`, { signal: run.signal });

  const { secret_id: secretId, secret_id_accessor: accessor } = (await write(`${role}/secret-id`, {})) ?? {};
  if (typeof secretId !== 'string' || typeof accessor !== 'string')
    throw new QuorateError('server-response', `the server returned no SecretID for ${role}`);
  let issuesBatchTokens: boolean;
  try {
    issuesBatchTokens = await testLogin(run, session, action, secretId);
    if (!(await listSecretIds()).includes(accessor)) {
      throw new QuorateError('server-response', `a SecretID of ${role} works only once`, {
        hint: 'Set secret_id_num_uses to 0 for the role, in an earlier action of the plan.',
      });
    }
    await replaceFile(file, secretId);
  } catch (error) {
    run.people.say(`  The old SecretIDs of ${role} are still valid.`);
    await destroy(accessor).catch(rethrowUnexpected);
    throw error;
  }

  const listOthers = async (): Promise<string[]> => (await listSecretIds()).filter((one) => one !== accessor);
  const old = await listOthers();
  for (const one of old) await destroy(one);
  // Tokens come second, so that no old SecretID can log in again in between.
  const tokens = await listRoleTokens(run, session, action, name);
  for (const one of tokens) await session.request(...apiCall('tokenRevokeAccessor'), { accessor: one });
  const left =
    (await listOthers()).length + (await listTokenAccessors(session)).filter((one) => tokens.includes(one)).length;
  const finding =
    left === 0
      ? `${role} has one new SecretID, which logs in; destroyed ${formatCount(old.length, 'SecretID', 'SecretIDs')}, and revoked ${formatCount(tokens.length, 'token', 'tokens')}`
      : `${role} still has ${formatCount(left, 'old SecretID or token', 'old SecretIDs or tokens')}`;
  const facts = { role, destroyed: old.length, revoked: tokens.length };
  await run.record({ event: 'check', code: CEREMONY_LOGIN_REPLACED_CHECK, ok: left === 0, finding, facts });
  if (left > 0) {
    throw new QuorateError('server-error', finding, {
      hint: 'Check in the audit log whether another client creates SecretIDs for the role. Then resume the ceremony.',
    });
  }
  run.people.say(`  ${finding}`);
  if (issuesBatchTokens)
    await recordAndShowNote(run, `${role} issues batch tokens, which stay valid until they expire.`);
}

/** Keeps a mistaken or hostile script from overwriting another kind of file. */
async function assertHoldsOnlySecretId(file: string): Promise<void> {
  const bytes = await ignoreMissingFile(readFileWithLimit(file));
  const isReplaceable = bytes === undefined || SECRET_ID_FILE_CONTENT.test(Buffer.from(bytes).toString('latin1'));
  bytes?.fill(0);
  if (isReplaceable) return;
  throw new QuorateError('file-exists', `${file} exists, and does not hold a SecretID`, {
    hint: 'Move the file away and resume the ceremony, or correct secret-id-file in the ceremony script.',
  });
}

/** quorate.yaml has only the role ID, and the server has no lookup by role ID. */
async function findRoleName(
  { signal }: CeremonyContext,
  session: PeerSession,
  { path, 'role-id': roleId }: ReplaceSecretIdAction,
): Promise<string> {
  for (const name of await session.list(`${path}/role`, { signal })) {
    const role = `${path}/role/${name}`;
    if (((await session.read(`${role}/role-id`, { signal })) as Fields)?.['role_id'] !== roleId) continue;
    if (((await session.read(role, { signal })) as Fields)?.['bind_secret_id'] === true) return name;
    throw new QuorateError('server-response', `${role} accepts logins without a SecretID`, {
      hint: 'Set bind_secret_id to true for the role, in an earlier action of the plan.',
    });
  }
  throw new QuorateError('server-response', `no role at ${path} has the role ID of the ceremony script`, {
    hint: 'Copy role-id from the auth settings in quorate.yaml to the ceremony script, and run a new ceremony.',
  });
}

/** @returns whether the role issues batch tokens, which have no accessor and cannot be revoked. */
async function testLogin(
  { signal }: CeremonyContext,
  { peer }: PeerSession,
  action: ReplaceSecretIdAction,
  secretId: string,
): Promise<boolean> {
  const body = { role_id: action['role-id'], secret_id: Secret.fromText(secretId) };
  const path = writePath('approleLogin', { mount_point: action.path.slice('auth/'.length) });
  const { session, accessor } = await sendLoginRequest(peer, path, body, { signal }).finally(() => {
    body.secret_id.wipe();
  });
  // If this fails, the token is revoked with the role's other tokens.
  await session.request(...apiCall('tokenRevokeSelf'), {}).catch(rethrowUnexpected);
  session.close();
  return accessor === undefined;
}

/** Lists the accessors of the tokens that logins to the role created. Revoking one also revokes its children. */
async function listRoleTokens(
  { signal }: CeremonyContext,
  session: PeerSession,
  { path }: ReplaceSecretIdAction,
  name: string,
): Promise<readonly string[]> {
  const found = await mapConcurrent(await listTokenAccessors(session), MAX_CONCURRENT_LOOKUPS, async (accessor) => {
    const token = await lookUpToken(session, accessor, signal);
    // In a namespace, the path has a prefix.
    const isFromMount = `/${String(token?.['path'])}`.endsWith(`/${path}/login`);
    const roleName = (token?.['meta'] as Fields | undefined)?.['role_name'];
    return isFromMount && String(roleName).toLowerCase() === name.toLowerCase() ? [accessor] : [];
  });
  return found.flat();
}
