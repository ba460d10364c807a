import { isQuorateError, isNoResponseError, QuorateError } from '../../core/errors.ts';
import { waitUntilChangeVisible } from '../../vault/setup/wait-until-visible.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import { applyCeremonyScriptApiWrites, flattenMountConfig } from './apply-vault-api-writes.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { hasExpectedFields } from './diff-against-server.ts';
import { type RootTokenPlanAction, formatPlanActionTitle, type RootTokenPlan } from './root-token-plan-schema.ts';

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
  for (const [index, one] of plan.entries()) {
    if (isPlanActionDone(run, index)) continue;
    await applyAction(run, session, one, formatPlanActionTitle(one, index));
    await run.record({ event: 'plan.done', action: index + 1 });
  }
}

/** Reports whether every action of the plan is done. */
export function isRootTokenPlanApplied(run: Pick<CeremonyContext, 'events'>, plan: RootTokenPlan): boolean {
  return plan.every((_, index) => isPlanActionDone(run, index));
}

/** Reports whether the record shows the action at `index` as done. */
export function isPlanActionDone({ events }: Pick<CeremonyContext, 'events'>, index: number): boolean {
  return events.some((one) => one.event === 'plan.done' && one.action === index + 1);
}

async function applyAction(
  run: CeremonyContext,
  session: PeerSession,
  one: RootTokenPlanAction,
  title: string,
): Promise<void> {
  switch (one.action) {
    case 'write':
      await applyCeremonyScriptApiWrites(run, session, [{ path: one.path, data: one.data }]);
      return;
    case 'delete':
      await deletePath(run, session, one.path);
      return;
    case 'read':
      await readAndCheck(run, session, one, title);
  }
}

async function readAndCheck(
  run: CeremonyContext,
  session: PeerSession,
  one: RootTokenPlanAction & { action: 'read' },
  title: string,
): Promise<void> {
  const found = await session.read(one.path, { signal: run.signal });
  const fields =
    typeof found === 'object' && found !== null
      ? flattenMountConfig(found as Readonly<Record<string, unknown>>)
      : undefined;
  const names = fields === undefined ? 'nothing' : Object.keys(fields).sort().join(', ').slice(0, 200);
  const ok = one.expect === undefined || (fields !== undefined && hasExpectedFields(one.expect, fields));
  // Record field names only: values may be secret.
  await run.record({ event: 'check', code: 'plan-read', ok, finding: `${title}: found ${names}`.slice(0, 390) });
  if (ok) return;
  throw new QuorateError('server-response', `${title}: the server's data does not match what the plan expects`, {
    hint: 'No later action was applied. Review the plan in the ceremony script against the server.',
  });
}

async function deletePath(run: CeremonyContext, session: PeerSession, path: string): Promise<void> {
  let lost: QuorateError | undefined;
  const reply = await session.request('DELETE', path, undefined, { signal: run.signal }).catch((error: unknown) => {
    if (!isNoResponseError(error)) throw error;
    lost = error as QuorateError;
    return undefined;
  });
  if (reply !== undefined && reply.status >= 300 && reply.status !== 404) {
    throw new QuorateError('server-error', `DELETE ${path} failed with status ${reply.status}`);
  }
  const look = (): Promise<unknown> =>
    session.read(path, { signal: run.signal }).catch((error: unknown) => {
      // Some deleted or write-only paths return an error instead of 404 (a disabled mount: 400).
      if (isQuorateError(error, 'server-error') && lost === undefined) return null;
      throw error;
    });
  if (lost !== undefined && (await look()) !== null) throw lost;
  await waitUntilChangeVisible(path, look, (left) => left !== null, { signal: run.signal, what: 'deleted' });
  await run.record({
    event: 'write',
    peer: session.peer.name,
    request: `DELETE ${path}`,
    fields: [],
    status: reply?.status ?? 0,
  });
}
