import { findHclBlocks, parseHcl } from '../../../core/documents/hcl.ts';
import { QuorateError, isQuorateError } from '../../../core/errors.ts';
import { mayContainSecret } from '../../../core/secret-detection.ts';
import { endpointPath, apiCall, listPath, readPath } from '../../../vault/api/node-vault-commands.ts';
import type { PeerSession } from '../../../vault/cluster/peer.ts';
import { isRecord } from '../../../vault/responses/field-reader.ts';
import type { ApiWrite } from '../../../ceremony-protocol/scripts/api-write-schema.ts';
import { type InitScript, buildCustodianTokenRoleRequests } from '../../../ceremony-protocol/scripts/init.ts';
import { findRecordedChecks } from '../../../record/events.ts';
import type { CeremonyContext } from '../../engine/ceremony-kind.ts';
import { findChangedFields } from '../../plan/apply-vault-api-writes.ts';
import { listTokenAccessors, lookUpToken } from '../../root-generation/root-token-inventory.ts';
import { addRemoteCustodianPolicy } from './remote-custodians.ts';
import { wrapLines } from '../../../core/text-layout.ts';

/*
 * The administrator can decrypt the initial root token, and use it outside the ceremony. A new cluster has nothing but
 * the server's defaults and the script's writes, so anything else is found by listing it.
 */

const INVENTORY_CHECK = 'inventory';

/** The policies of a new server. */
const SERVER_DEFAULTS = new Set(
  ['default', 'default-ceiling', 'root', 'response-wrapping', 'control-group'].map((name) =>
    endpointPath('readAclPolicy', { name }),
  ),
);
const BUILT_IN_MOUNT_TYPES = new Set(['token', 'system', 'identity', 'cubbyhole', 'agent_registry']);

/** The collections of auth methods that hold roles or users. Each method has only some of them. */
const ROLE_COLLECTIONS = ['role', 'roles', 'users', 'groups', 'certs'];

/** The paths in the servers' own default policy, which every token gets. */
const DEFAULT_POLICY_PATH =
  /^(?:auth\/token\/\w+-self|cubbyhole\/\*|identity\/(?:entity\/\w+\/\{\{.*|oidc\/provider\/\+\/authorize)|sys\/(?:capabilities-self|internal\/ui\/resultant-acl|renew|leases\/(?:renew|lookup)|wrapping\/\w+|tools\/hash(?:\/\*)?|control-group\/request))$/;

/**
 * Revokes every token that the ceremony did not create, and records every other addition or change as an exception.
 * @param session the initial root token's.
 */
export async function takeInventory(
  run: CeremonyContext,
  session: PeerSession,
  script: InitScript,
  ownAccessor: string,
): Promise<void> {
  const revokedCount = await revokeOtherTokens(run, session, ownAccessor);
  const writes = listScriptWrites(script);
  const written = new Set(
    writes.flatMap(({ path, data: { name } }) => [path, `${path}/name/${String(name)}`]).map(normaliseObjectPath),
  );
  const objects = await listObjects(session, script);
  const problems = objects
    .filter((path) => !SERVER_DEFAULTS.has(path) && !written.has(normaliseObjectPath(path)))
    .map((path) => `${path} exists, but the script did not create it`);
  for (const write of new Map(writes.map((one) => [one.path, one])).values()) {
    const fields = await findChangedFields(session, write);
    if (fields !== undefined) problems.push(`${write.path} differs from the script: ${fields}`);
  }
  problems.push(...(await checkDefaultPolicy(session, written)), ...(await checkSecretIds(session, script)));
  for (const path of objects) await run.record({ event: 'note', text: `inventory: ${toRecordableText(path)}` });
  for (const line of wrapLines(`The cluster has: ${objects.map(toRecordableText).join(', ')}`, 80, '  '))
    run.people.say(line);
  for (const problem of problems)
    await reportUnexpected(run, problem, 'left in place: remove it with a root token ceremony, or initialise again');
  await run.record({
    event: 'check',
    code: INVENTORY_CHECK,
    ok: problems.length + revokedCount === 0,
    finding: `listed ${objects.length} auth methods, roles, policies, mounts and identities: ${problems.length} unexpected, ${revokedCount} other tokens revoked`,
  });
}

/** Records that the root token was revoked outside the ceremony before the inventory, which needs that token. */
export async function noteMissingInventory(run: CeremonyContext): Promise<void> {
  if (findRecordedChecks(run.events, INVENTORY_CHECK).length > 0) return;
  const finding =
    "the cluster's auth methods, roles, policies and identities were not listed: the root token was already revoked";
  await run.record({ event: 'check', code: INVENTORY_CHECK, ok: false, finding });
}

/**
 * Revokes all tokens but the session's own, and verifies each revocation.
 * @returns the number of revoked tokens.
 * @throws QuorateError `denied`; `server-error` if a lookup fails, or a token is still valid afterwards.
 */
async function revokeOtherTokens(run: CeremonyContext, session: PeerSession, ownAccessor: string): Promise<number> {
  const others = (await listTokenAccessors(session)).filter((one) => one !== ownAccessor);
  let count = 0;
  for (const accessor of others) {
    const token = await lookUpToken(session, accessor);
    // An accessor can outlive its token.
    if (token === undefined) continue;
    const { path, policies } = token;
    await session.request(...apiCall('tokenRevokeAccessor'), { accessor });
    if ((await lookUpToken(session, accessor)) !== undefined) {
      throw new QuorateError(
        'server-error',
        `the token with accessor ${accessor}, which this ceremony did not create, could not be revoked`,
        {
          hint: 'Find out who created the token, then resume the ceremony.',
        },
      );
    }
    count += 1;
    await reportUnexpected(
      run,
      `a token from ${String(path)} with the policies ${String(policies)}`,
      'the token was revoked',
    );
  }
  return count;
}

async function reportUnexpected(run: CeremonyContext, description: string, decision: string): Promise<void> {
  const happened = toRecordableText(description);
  run.people.say(`!!  Not from this ceremony: ${happened} (${decision}).`);
  await run.record({
    event: 'exception',
    expected: 'the new cluster has only what the script created',
    happened,
    decision,
    by: 'quorate',
  });
}

/** The names were chosen outside the ceremony, and must not be able to stop it. */
function toRecordableText(description: string): string {
  const text = description.replaceAll(/[\p{C}\u2028\u2029]/gu, '?');
  return mayContainSecret(`inventory: ${text}`) ? 'an object whose name cannot be recorded' : text;
}

function listScriptWrites(script: InitScript): readonly ApiWrite[] {
  const writes = [...script['first-writes'], ...buildCustodianTokenRoleRequests(script)];
  if (script['ceremony-login'] === undefined) return writes;
  const login = addRemoteCustodianPolicy(script, script['ceremony-login']);
  const name = login.method === 'approle' ? `role/${login.role}` : `users/${login.username}`;
  return [...writes, { path: `auth/${login.mount}/${name}`, data: { token_policies: login.policies } }];
}

/** Servers store these names in lower case, and have two paths for ACL policies. */
const normaliseObjectPath = (path: string): string =>
  path.toLowerCase().replace(/^sys\/policy\//, `${listPath('listAclPolicies')}/`);

/** Lists the objects that grant access or can receive secrets, each by the path of the write that creates it. */
async function listObjects(session: PeerSession, script: InitScript): Promise<readonly string[]> {
  const listBelow = async (path: string): Promise<string[]> =>
    (await session.list(path).catch(ignoreUnsupportedList)).map((name) => `${path}/${name.replace(/\/$/, '')}`);
  const objects = [...(await listBelow(listPath('listAclPolicies'))), ...(await listBelow(listPath('listNamespaces')))];
  for (const table of [readPath('auths'), readPath('mounts')]) {
    for (const [name, mount] of Object.entries((await session.read(table)) ?? {})) {
      if (!isRecord(mount) || !name.endsWith('/')) continue;
      if (!BUILT_IN_MOUNT_TYPES.has(String(mount['type']))) objects.push(`${table}/${name.slice(0, -1)}`);
      if (table !== readPath('auths')) continue;
      for (const collection of ROLE_COLLECTIONS) objects.push(...(await listBelow(`auth/${name}${collection}`)));
    }
  }
  for (const path of [...(await listBelow(listPath('listEntities'))), ...(await listBelow(listPath('listGroups')))]) {
    const identity = await session.read(path);
    if (isRecord(identity) && !isCeremonyLoginEntity(identity, script))
      objects.push(path.replace(/id\/[^/]+$/, `name/${String(identity['name'])}`));
  }
  return objects;
}

/** An auth method answers 404 or 405 for a collection that it does not have. */
function ignoreUnsupportedList(error: unknown): readonly string[] {
  if (isQuorateError(error, 'server-error') && /unsupported (?:operation|path)/.test(error.message)) return [];
  throw error;
}

/** The test login of the ceremony credentials creates an entity without policies. */
function isCeremonyLoginEntity({ aliases, policies }: Readonly<Record<string, unknown>>, script: InitScript): boolean {
  const mountPath = `auth/${script['ceremony-login']?.mount ?? ''}/`;
  const hasPolicies = Array.isArray(policies) && policies.length > 0;
  return (
    !hasPolicies &&
    Array.isArray(aliases) &&
    aliases.length === 1 &&
    aliases.every((alias) => isRecord(alias) && alias['mount_path'] === mountPath)
  );
}

async function checkDefaultPolicy(session: PeerSession, written: ReadonlySet<string>): Promise<readonly string[]> {
  const path = readPath('readAclPolicy', { name: 'default' });
  if (written.has(path)) return [];
  const { policy } = ((await session.read(path)) ?? {}) as { readonly policy?: unknown };
  try {
    const rules = findHclBlocks(parseHcl(String(policy), path), 'path', 1).map(({ labels: [label = ''] }) => label);
    return rules.filter((rule) => !DEFAULT_POLICY_PATH.test(rule)).map((rule) => `${path} has a rule for ${rule}`);
  } catch (error) {
    if (!isQuorateError(error, 'document-invalid')) throw error;
    return [`${path} cannot be read as the server's default policy`];
  }
}

/** The ceremony creates one secret ID, for its own role. Any other would log in with the policies of a reviewed role. */
async function checkSecretIds(session: PeerSession, script: InitScript): Promise<readonly string[]> {
  const writes = listScriptWrites(script);
  const ownRole = script['ceremony-login']?.method === 'approle' ? writes.at(-1)?.path : undefined;
  const problems: string[] = [];
  for (const path of new Set(writes.map((one) => one.path).filter((one) => /^auth\/.+\/role\/[^/]+$/.test(one)))) {
    const { length } = await session.list(`${path}/secret-id`).catch(ignoreUnsupportedList);
    if (length > (path === ownRole ? 1 : 0)) problems.push(`${path} has a secret ID that the ceremony did not create`);
  }
  return problems;
}
