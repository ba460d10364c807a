import { isNoResponseError, QuorateError } from '../../core/errors.ts';
import { apiCall, endpointPath, listPath } from '../../vault/api/commands.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { getResponseData } from '../../vault/responses/parse.ts';
import { getVaultCliName } from '../../vault/cluster/detect-vault-or-bao-cli.ts';
import { findRecordedChecks, type RecordLine } from '../record/events.ts';

/** A root token by what names it without being it. */
export interface RootTokenInfo {
  readonly accessor: string;
  /** Made by a quorum (`auth/token/root`), and not from another token. */
  readonly generated: boolean;
  /** By the server's clock. */
  readonly made: Date;
}

/** The code of the check that compares the root tokens before and after a ceremony. */
export const ROOT_TOKENS_CHECK_CODE = 'root-tokens';

const MAX_CONCURRENT_LOOKUPS = 8;
const BEFORE = 'root-tokens-before';
const LOOK_UP = endpointPath('tokenLookupAccessor');

/**
 * Every root token that lives, by LIST auth/token/accessors and a look at each.
 * @param signal ends the look.
 * @throws QuorateError `denied` when this login may not look; `server-error` when it cannot be told of one whether it
 *   lives: a root token must not be overlooked.
 */
export async function listRootTokens(session: PeerSession, signal?: AbortSignal): Promise<readonly RootTokenInfo[]> {
  const accessors = await listAccessors(session);
  const found: RootTokenInfo[] = [];
  for (let start = 0; start < accessors.length; start += MAX_CONCURRENT_LOOKUPS) {
    const looked = await Promise.all(
      accessors.slice(start, start + MAX_CONCURRENT_LOOKUPS).map((one) => lookUp(session, one, signal)),
    );
    found.push(...looked.filter((one) => one !== undefined));
  }
  return found;
}

/** By GET with `list=true`, which is the same to both servers: not everything on the way knows the method LIST. */
async function listAccessors(session: PeerSession): Promise<readonly string[]> {
  const path = listPath('tokenAccessors');
  const reply = await session.request('GET', path, undefined, { query: { list: 'true' } });
  const { keys } = getResponseData(reply);
  if (reply.status === 200 && Array.isArray(keys)) return keys.map(String);
  // A namespace in which there is none (OpenBao 2.7.2).
  if (reply.status === 404 && reply.errors.length === 0) return [];
  if (reply.status === 403) {
    throw new QuorateError('denied', 'permission denied to list token accessors', {
      hint: `Grant the token's policy list and sudo on ${path}.`,
    });
  }
  throw new QuorateError('server-error', `cannot list ${path}: status ${reply.status}`);
}

async function lookUp(
  session: PeerSession,
  accessor: string,
  signal?: AbortSignal,
): Promise<RootTokenInfo | undefined> {
  const reply = await session.request(...apiCall('tokenLookupAccessor'), { accessor }, { signal });
  if (reply.status === 403) {
    // An accessor without its token, left by a server that was stopped or lost its followers between writing the two:
    // `bad token`, or the same `permission denied` as for a login that may not look (OpenBao 2.7.2).
    if (reply.errors.some((line) => line.includes('bad token')) || (await mayLookUp(session))) return undefined;
    throw new QuorateError('denied', 'permission denied to look up tokens by accessor', {
      hint: `Grant the token's policy create and update on ${LOOK_UP}.`,
    });
  }
  // Gone since it was listed: 400 `invalid accessor` (both servers).
  if (
    reply.status === 404 ||
    (reply.status === 400 && reply.errors.some((line) => line.includes('invalid accessor')))
  ) {
    return undefined;
  }
  if (reply.status !== 200) {
    throw new QuorateError(
      'server-error',
      `cannot look up a token by accessor (status ${reply.status}): it may be a root token`,
      { hint: 'Resume the ceremony when the server responds again.' },
    );
  }
  const { policies, path, creation_time: seconds } = getResponseData(reply);
  if (!Array.isArray(policies) || !policies.includes('root')) return undefined;
  // In a namespace `namespaces/UUID/auth/token/root` (OpenBao 2.7.2).
  const generated = typeof path === 'string' && /^(namespaces\/[^/]+\/)?auth\/token\/root$/.test(path);
  return { accessor, generated, made: new Date(Number(seconds) * 1000) };
}

/** Whether the server says that this login may look tokens up, whatever it answers for one of them. */
async function mayLookUp(session: PeerSession): Promise<boolean> {
  const reply = await session.request(...apiCall('capabilitiesSelf'), { paths: [LOOK_UP] });
  const list = reply.status === 200 ? getResponseData(reply)[LOOK_UP] : undefined;
  return Array.isArray(list) && (list.includes('root') || list.includes('update'));
}

/** Writes the root tokens of now into the record, so that those that come later are known for what they are. */
export async function recordPreexistingRootTokens(
  run: CeremonyContext,
  tokens: readonly RootTokenInfo[],
): Promise<void> {
  await run.record({
    event: 'check',
    code: BEFORE,
    ok: true,
    finding: `${tokens.length} root tokens before the ceremony`,
    facts: {
      count: tokens.length,
      ...Object.fromEntries(tokens.map(({ accessor }, index) => [`accessor ${index + 1}`, accessor])),
    },
  });
}

/** Records how many root tokens there were and are; without `count`, that they were not counted. */
export async function recordRootTokenCount(
  run: CeremonyContext,
  count?: { readonly before: number; readonly left: number },
): Promise<void> {
  await run.record({
    event: 'check',
    code: ROOT_TOKENS_CHECK_CODE,
    ok: count !== undefined,
    finding:
      count === undefined
        ? 'root tokens were not counted (accepted exception)'
        : `${count.left} root tokens now, ${count.before} before the ceremony`,
    facts: { before: count?.before ?? null, left: count?.left ?? null },
  });
}

/** The accessors of before, from the record; undefined when they were not counted. */
export function getPreexistingRootTokenAccessors(
  run: Pick<CeremonyContext, 'events'>,
): ReadonlySet<string> | undefined {
  const [counted] = findRecordedChecks(run.events, BEFORE);
  if (counted === undefined) return undefined;
  return new Set(
    Object.entries(counted.facts ?? {}).flatMap(([key, value]) =>
      key.startsWith('accessor') && typeof value === 'string' ? [value] : [],
    ),
  );
}

/**
 * Revokes a token by its accessor, and proves by the list that it is gone; a lost reply is settled by that.
 * @throws QuorateError `server-error` while it is still there, `denied`.
 */
export async function revokeByAccessor(run: CeremonyContext, session: PeerSession, accessor: string): Promise<void> {
  let said = 'no response';
  try {
    const reply = await session.request(...apiCall('tokenRevokeAccessor'), { accessor });
    said = reply.status.toString();
  } catch (error) {
    if (!isNoResponseError(error)) throw error;
  }
  const left = await listAccessors(session);
  if (left.includes(accessor)) {
    throw new QuorateError('server-error', `the root token with accessor ${accessor} could not be revoked (${said})`, {
      hint: `Resume the ceremony, or revoke it with a privileged token: ${getVaultCliName()} token revoke -accessor.`,
    });
  }
  await run.record({
    event: 'token.revoked',
    accessor,
    proof: 'LIST auth/token/accessors no longer includes it',
  });
}

export const isFinalGenerateRootShareEvent = (one: RecordLine): boolean =>
  one.event === 'last-share.sending' && one.operation === 'root-token';

/** Before the share that may make the token, so that a lost reply is known after a crash as well. */
export async function recordFinalGenerateRootShare(run: CeremonyContext): Promise<void> {
  await run.record({ event: 'last-share.sending', operation: 'root-token' });
}

/** Whether a share was given in this ceremony that may have made a token, whatever became of it. */
export function wasFinalGenerateRootShareSubmitted(run: Pick<CeremonyContext, 'events'>): boolean {
  return run.events.some(isFinalGenerateRootShareEvent);
}

/** Whether a last share was given after which no token has been revoked: one may be alive. */
export function mayHaveUnrevokedRootToken(run: Pick<CeremonyContext, 'events'>): boolean {
  const given = run.events.findLastIndex(isFinalGenerateRootShareEvent);
  const settled = run.events.findLastIndex(
    (one) => one.event === 'token.revoked' || (one.event === 'last-share.void' && one.operation === 'root-token'),
  );
  return given > settled;
}

export async function recordNoRootTokenLeft(run: CeremonyContext): Promise<void> {
  await run.record({ event: 'last-share.void', operation: 'root-token', reason: 'no token alive' });
}
