import { atOnce } from '../../core/at-once.ts';
import { readPath } from '../api/commands.ts';
import type { Session } from '../peer.ts';
import type { Members } from '../responses.ts';
import { type RoleMethod, ROLES } from './logins.ts';
import { readBackFrom } from './read-back.ts';

/** Something on the server that a setup made, and that its file no longer has. */
export interface Leftover {
  readonly path: string;
  /** What it allowed, each line after `- `. */
  readonly lines: readonly string[];
}

/** The enabled auth methods of a namespace, by mount path with a trailing slash. */
export type AuthMounts = Readonly<Record<string, Members | undefined>>;

/** A role of an auth method, as the server returns it. */
export interface AuthRole {
  readonly path: string;
  readonly settings: Members;
}

export const MAX_CONCURRENT_READS = 8;

/** @throws QuorateError `denied`, `server-error`, and as a request does. */
export async function readAuthMounts(session: Session, signal: AbortSignal): Promise<AuthMounts> {
  return ((await session.read(readPath('auths'), { signal })) as AuthMounts | null) ?? {};
}

/**
 * Reads the roles on all mounts of the given methods, except the paths in `skipped`.
 * @throws as `readAuthMounts`.
 */
export async function readAuthRoles(
  session: Session,
  search: {
    readonly mounts: AuthMounts;
    readonly methods: readonly RoleMethod[];
    readonly skipped: ReadonlySet<string>;
  },
  signal: AbortSignal,
): Promise<readonly AuthRole[]> {
  const folders = Object.entries(search.mounts).flatMap(([mount, about]) =>
    search.methods.filter((method) => method === about?.['type']).map((method) => `auth/${mount}${ROLES[method]}`),
  );
  const listed = await atOnce(folders, MAX_CONCURRENT_READS, async (folder) =>
    (await session.list(folder, { signal })).map((name) => `${folder}/${name}`),
  );
  const paths = listed.flat().filter((path) => !search.skipped.has(path));
  const roles = await atOnce(paths, MAX_CONCURRENT_READS, async (path) => {
    const settings = (await session.read(path, { signal })) as Members | null;
    return settings === null ? [] : [{ path, settings }];
  });
  return roles.flat();
}

export function leftoverRole({ path, settings }: AuthRole): Leftover {
  return { path, lines: [`- token_policies: ${JSON.stringify(settings['token_policies'])}`] };
}

/**
 * Finds the roles that `isOurs` attributes to a setup file and whose paths are not `wanted`.
 * @throws as `readAuthMounts`.
 */
export async function loginsLeft(
  session: Session,
  isOurs: (login: Members) => boolean,
  wanted: ReadonlySet<string>,
  signal: AbortSignal,
): Promise<readonly Leftover[]> {
  const mounts = await readAuthMounts(session, signal);
  // A setup file cannot describe a Kubernetes role, so such a role is never its leftover.
  const roles = await readAuthRoles(session, { mounts, methods: ['approle', 'jwt', 'cert'], skipped: wanted }, signal);
  return roles.filter(({ settings }) => isOurs(settings)).map(leftoverRole);
}

/** @throws QuorateError `denied`, `server-error`; `outcome-unknown` when it is still there afterwards. */
export async function removeLeftovers(
  session: Session,
  leftovers: readonly Leftover[],
  { signal, onDone }: { readonly signal: AbortSignal; readonly onDone: (path: string) => void },
): Promise<void> {
  for (const { path } of leftovers) {
    await session.delete(path, { signal });
    const look = (): Promise<unknown> => session.read(path, { signal });
    await readBackFrom(path, look, (left) => left !== null, { signal, what: 'deleted' });
    onDone(path);
  }
}
