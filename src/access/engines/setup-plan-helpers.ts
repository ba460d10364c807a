import type { PeerSession } from '../../vault/cluster/peer.ts';
import { toResponseError } from '../../vault/responses/errors.ts';
import type { ResourceChange } from '../../vault/setup/diff.ts';
import { waitUntilChangeVisible } from '../../vault/setup/wait-until-visible.ts';

/**
 * What the one authority of an engine is called that quorate makes. A server gives a name once: a request that is sent
 * again, as its reply was lost, makes no second authority.
 */
export const QUORATE_ISSUER_NAME = 'quorate';

/** Something that is made by more than writing what a file says. */
interface CustomChangeSpec {
  readonly path: string;
  readonly lines: readonly string[];
  readonly state?: 'new' | 'changed';
  readonly make: NonNullable<ResourceChange['make']>;
}

export const createPlannedChangeWithCallback = ({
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
 * Sends a request that does nothing the second time, and looks at what has come of it.
 * @throws QuorateError as `refusal`, where it is not there afterwards; `outcome-unknown`.
 */
export async function createResourceAndVerify(
  session: PeerSession,
  { path, body, look }: { readonly path: string; readonly body: object; readonly look: () => Promise<boolean> },
  signal: AbortSignal,
): Promise<void> {
  const reply = await session.request('POST', path, body, { signal, repeatable: true });
  if (reply.status >= 300 && !(await look())) throw toResponseError(session.peer.name, `POST ${path}`, reply);
  await waitUntilChangeVisible(path, look, (found) => !found, { signal });
}
