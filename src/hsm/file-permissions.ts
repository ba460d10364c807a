import { stat } from 'node:fs/promises';

/** The mode and ownership of a file or folder. ACLs (setfacl) are ignored. */
export interface FilePermissions {
  readonly mode: number;
  readonly uid: number;
  readonly gid: number;
}

export interface VaultServerUnixUser {
  readonly name: string;
  readonly uid: number;
  /** The primary and supplementary groups. */
  readonly gids: readonly number[];
}

/** Returns undefined if the path is missing or inaccessible. */
export const readFilePermissions = (path: string): Promise<FilePermissions | undefined> =>
  stat(path).catch(() => undefined);

const BITS = { read: 4, write: 2, execute: 1 } as const;

/** Reports whether the file's mode grants the user this permission. */
export function hasFilePermission(
  permission: keyof typeof BITS,
  { mode, uid, gid }: FilePermissions,
  user: VaultServerUnixUser,
): boolean {
  if (user.uid === 0) return true;
  const shift = uid === user.uid ? 6 : user.gids.includes(gid) ? 3 : 0;
  return ((mode >> shift) & BITS[permission]) !== 0;
}

/** Finds a user in the contents of /etc/passwd and /etc/group. Returns undefined if there is no such user. */
export function findSystemUser(name: string, passwd: string, group: string): VaultServerUnixUser | undefined {
  const line = passwd.split('\n').find((one) => one.startsWith(`${name}:`));
  const [, , uid, gid] = line?.split(':') ?? [];
  if (uid === undefined || gid === undefined) return undefined;
  const supplementaryGids = group
    .split('\n')
    .map((one) => one.split(':'))
    .filter(([, , , members]) => members?.split(',').includes(name) === true)
    .map(([, , number]) => Number(number));
  return { name, uid: Number(uid), gids: [Number(gid), ...supplementaryGids] };
}
