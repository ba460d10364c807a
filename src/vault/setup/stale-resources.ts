import { mapConcurrent } from '../../core/map-concurrent.ts';
import { readPath } from '../api/node-vault-commands.ts';
import type { PeerSession } from '../cluster/peer.ts';
import type { ResponseFields } from '../responses/parse.ts';
import { type RoleBasedAuthMethod, ROLE_PATH_BY_AUTH_METHOD } from './auth-roles.ts';
import { waitUntilChangeVisible } from './wait-until-visible.ts';

/** A resource that a setup created and that is no longer in its file. */
export interface StaleResource {
  readonly path: string;
  /** The access that it granted, each line prefixed by `- `. */
  readonly lines: readonly string[];
}

/** The enabled auth methods of a namespace, by mount path with a trailing slash. */
export type AuthMounts = Readonly<Record<string, ResponseFields | undefined>>;

/** A role of an auth method, as the server returns it. */
export interface AuthRole {
  readonly path: string;
  readonly settings: ResponseFields;
}

export const MAX_CONCURRENT_READS = 8;

/** @throws QuorateError `denied`, `server-error`, and as a request does. */
export async function readAuthMounts(session: PeerSession, signal: AbortSignal): Promise<AuthMounts> {
  return ((await session.read(readPath('auths'), { signal })) as AuthMounts | null) ?? {};
}

/**
 * Reads the roles on all mounts of the given methods, except the paths in `skipped`.
 * @throws as `readAuthMounts`.
 */
export async function readAuthRoles(
  session: PeerSession,
  search: {
    readonly mounts: AuthMounts;
    readonly methods: readonly RoleBasedAuthMethod[];
    readonly skipped: ReadonlySet<string>;
  },
  signal: AbortSignal,
): Promise<readonly AuthRole[]> {
  const folders = Object.entries(search.mounts).flatMap(([mount, mountInfo]) =>
    search.methods
      .filter((method) => method === mountInfo?.['type'])
      .map((method) => `auth/${mount}${ROLE_PATH_BY_AUTH_METHOD[method]}`),
  );
  const listed = await mapConcurrent(folders, MAX_CONCURRENT_READS, async (folder) =>
    (await session.list(folder, { signal })).map((name) => `${folder}/${name}`),
  );
  const paths = listed.flat().filter((path) => !search.skipped.has(path));
  const roles = await mapConcurrent(paths, MAX_CONCURRENT_READS, async (path) => {
    const settings = (await session.read(path, { signal })) as ResponseFields | null;
    return settings === null ? [] : [{ path, settings }];
  });
  return roles.flat();
}

export function describeStaleRole({ path, settings }: AuthRole): StaleResource {
  return { path, lines: [`- token_policies: ${JSON.stringify(settings['token_policies'])}`] };
}

/**
 * Finds the roles that `isCreatedBySetup` attributes to a setup file and whose paths are not `desiredPaths`.
 * @throws as `readAuthMounts`.
 */
export async function findStaleAuthRoles(
  session: PeerSession,
  isCreatedBySetup: (settings: ResponseFields) => boolean,
  desiredPaths: ReadonlySet<string>,
  signal: AbortSignal,
): Promise<readonly StaleResource[]> {
  const mounts = await readAuthMounts(session, signal);
  // A setup file cannot describe a Kubernetes role, so such a role is never its leftover.
  const roles = await readAuthRoles(
    session,
    { mounts, methods: ['approle', 'jwt', 'cert'], skipped: desiredPaths },
    signal,
  );
  return roles.filter(({ settings }) => isCreatedBySetup(settings)).map(describeStaleRole);
}

/**
 * Deletes resources and verifies the deletion.
 * @throws QuorateError `denied`, `server-error`; `outcome-unknown` if a resource still exists afterwards.
 */
export async function deleteStaleResources(
  session: PeerSession,
  leftovers: readonly StaleResource[],
  { signal, onDone }: { readonly signal: AbortSignal; readonly onDone: (path: string) => void },
): Promise<void> {
  for (const { path } of leftovers) {
    await session.delete(path, { signal });
    const readResource = (): Promise<unknown> => session.read(path, { signal });
    await waitUntilChangeVisible(path, readResource, (remaining) => remaining !== null, { signal, what: 'deleted' });
    onDone(path);
  }
}
