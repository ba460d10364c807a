import type { PeerSession } from '../../vault/cluster/peer.ts';
import { toResponseError } from '../../vault/responses/errors.ts';
import type { ResourceChange } from '../../vault/setup/diff.ts';
import { waitUntilChangeVisible } from '../../vault/setup/wait-until-visible.ts';

/**
 * Name of the single CA that quorate creates in an engine. Servers keep names unique, so a request that is resent after
 * a lost response cannot create a second CA.
 */
export const QUORATE_ISSUER_NAME = 'quorate';

/** A change that takes more than writing the file's data to a path. */
interface CustomChangeSpec {
  readonly path: string;
  readonly lines: readonly string[];
  readonly state?: 'new' | 'changed';
  readonly make: NonNullable<ResourceChange['make']>;
}

export const createResourceChangeWithCallback = ({
  path,
  lines,
  state = 'new',
  make,
}: CustomChangeSpec): ResourceChange => ({
  resource: { path, data: {}, kind: 'plain' },
  state,
  lines,
  make,
});

export const createUnchangedPlanEntry = (path: string): ResourceChange => ({
  resource: { path, data: {}, kind: 'plain' },
  state: 'same',
  lines: [],
});

/**
 * Sends an idempotent request and waits until its effect is visible.
 * @throws QuorateError as `toResponseError`, if the request failed and had no effect; `outcome-unknown`.
 */
export async function createResourceAndVerify(
  session: PeerSession,
  {
    path,
    body,
    isApplied,
  }: { readonly path: string; readonly body: object; readonly isApplied: () => Promise<boolean> },
  signal: AbortSignal,
): Promise<void> {
  const reply = await session.request('POST', path, body, { signal, repeatable: true });
  if (reply.status >= 300 && !(await isApplied())) throw toResponseError(session.peer.name, `POST ${path}`, reply);
  await waitUntilChangeVisible(path, isApplied, (isVisible) => !isVisible, { signal });
}
