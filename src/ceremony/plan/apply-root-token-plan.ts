import { isQuorateError, isNoResponseError, QuorateError } from '../../core/errors.ts';
import { waitUntilChangeVisible } from '../../vault/setup/wait-until-visible.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import { applyCeremonyScriptApiWrites, flattenMountConfig } from './apply-vault-api-writes.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { hasExpectedFields } from './diff-against-server.ts';
import { replaceSecretId } from './replace-secret-id.ts';
import {
  type RootTokenPlanAction,
  formatPlanActionTitle,
  type RootTokenPlan,
} from '../../ceremony-protocol/scripts/root-token-plan-schema.ts';

/**
 * Applies the plan's actions in order, and reads each result back where the server allows it. Skips actions that an
 * earlier session finished.
 * @throws QuorateError `server-error`, `denied`; `server-response` if the server's data does not match the plan.
 */
export async function applyRootTokenPlan(
  run: CeremonyContext,
  session: PeerSession,
  plan: RootTokenPlan,
): Promise<void> {
  for (const [index, action] of plan.entries()) {
    if (isPlanActionDone(run, index)) continue;
    await applyAction(run, session, action, formatPlanActionTitle(action, index));
    await run.record({ event: 'plan.done', action: index + 1 });
  }
}

/** Reports whether every action of the plan is done. */
export function isRootTokenPlanApplied(run: Pick<CeremonyContext, 'events'>, plan: RootTokenPlan): boolean {
  return plan.every((_, index) => isPlanActionDone(run, index));
}

/** Reports whether the record shows the action at `index` as done. */
export function isPlanActionDone({ events }: Pick<CeremonyContext, 'events'>, index: number): boolean {
  return events.some((action) => action.event === 'plan.done' && action.action === index + 1);
}

async function applyAction(
  run: CeremonyContext,
  session: PeerSession,
  action: RootTokenPlanAction,
  title: string,
): Promise<void> {
  switch (action.action) {
    case 'write':
      await applyCeremonyScriptApiWrites(run, session, [{ path: action.path, data: action.data }]);
      return;
    case 'delete':
      await deletePath(run, session, action.path);
      return;
    case 'replace-secret-id':
      await replaceSecretId(run, session, action);
      return;
    case 'read':
      await readAndCheck(run, session, action, title);
  }
}

async function readAndCheck(
  run: CeremonyContext,
  session: PeerSession,
  action: RootTokenPlanAction & { action: 'read' },
  title: string,
): Promise<void> {
  const data = await session.read(action.path, { signal: run.signal });
  const fields =
    typeof data === 'object' && data !== null
      ? flattenMountConfig(data as Readonly<Record<string, unknown>>)
      : undefined;
  const names = fields === undefined ? 'nothing' : Object.keys(fields).sort().join(', ').slice(0, 200);
  const ok = action.expect === undefined || (fields !== undefined && hasExpectedFields(action.expect, fields));
  // Record field names only: values may be secret.
  await run.record({ event: 'check', code: 'plan-read', ok, finding: `${title}: found ${names}`.slice(0, 390) });
  if (ok) return;
  throw new QuorateError('server-response', `${title}: the server's data does not match what the plan expects`, {
    hint: 'No later action was applied. Review the plan in the ceremony script against the server.',
  });
}

async function deletePath(run: CeremonyContext, session: PeerSession, path: string): Promise<void> {
  let requestError: QuorateError | undefined;
  const response = await session.request('DELETE', path, undefined, { signal: run.signal }).catch((error: unknown) => {
    if (!isNoResponseError(error)) throw error;
    requestError = error as QuorateError;
    return undefined;
  });
  if (response !== undefined && response.status >= 300 && response.status !== 404) {
    throw new QuorateError('server-error', `DELETE ${path} failed with status ${response.status}`);
  }
  const readBack = (): Promise<unknown> =>
    session.read(path, { signal: run.signal }).catch((error: unknown) => {
      // Some deleted or write-only paths return an error instead of 404 (a disabled mount: 400).
      if (isQuorateError(error, 'server-error') && requestError === undefined) return null;
      throw error;
    });
  if (requestError !== undefined && (await readBack()) !== null) throw requestError;
  await waitUntilChangeVisible(path, readBack, (value) => value !== null, { signal: run.signal, what: 'deleted' });
  await run.record({
    event: 'write',
    peer: session.peer.name,
    request: `DELETE ${path}`,
    fields: [],
    status: response?.status ?? 0,
  });
}
