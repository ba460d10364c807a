import { lookup } from 'node:dns/promises';
import { isIP } from 'node:net';
import { apiCall } from '../../vault/api/commands.ts';
import { isLoopbackHost } from '../../vault/http/address.ts';
import { QuorateError } from '../../core/errors.ts';
import type { VaultRequestOptions } from '../../vault/cluster/peer.ts';
import type { VaultRequester } from '../../vault/kv/check-and-set.ts';
import type { DatabaseAddress } from '../drivers/driver-interface.ts';
import { getListKeys, type ResponseFields, getResponseData } from '../../vault/responses/parse.ts';
import type { DatabaseConnectionConfig } from '../connection.ts';
import { parseConnectionUrl } from '../database-address.ts';

/** Another connection that logs in with an account of the same name. */
export interface ConnectionSharingDatabaseAccount {
  /** `MOUNT/NAME`, or the setup file that describes it. */
  readonly name: string;
  readonly target: DatabaseAddress | undefined;
}

interface Neighbours {
  readonly found: readonly ConnectionSharingDatabaseAccount[];
  /** Paths that this login may not see: what is there is not known. */
  readonly unseen: readonly string[];
}

/**
 * Looks through every database engine that the login may see for connections with the same account's name.
 * @throws QuorateError as a request does.
 */
export async function findConnectionsSharingDatabaseAccount(
  caller: VaultRequester,
  { mount, name, username }: DatabaseConnectionConfig,
  options: VaultRequestOptions,
): Promise<Neighbours> {
  const found: ConnectionSharingDatabaseAccount[] = [];
  const unseen: string[] = [];
  const read = async (method: 'GET' | 'LIST', path: string): Promise<ResponseFields | undefined> => {
    const reply = await caller.request(method, path, undefined, options);
    if (reply.status === 200) return getResponseData(reply);
    if (reply.status !== 404) unseen.push(path);
    return undefined;
  };
  // The second way shows those mounts alone that the login has a part in: the others stay unseen.
  const mounts = (await read(...apiCall('mounts'))) ?? (await read(...apiCall('readVisibleMounts')))?.['secret'];
  const engines = Object.entries(mounts ?? {}).flatMap(([path, about]) =>
    (about as ResponseFields | null)?.['type'] === 'database' ? [path.replace(/\/$/, '')] : [],
  );
  for (const engine of new Set([mount, ...engines])) {
    const names = (await read('LIST', `${engine}/config`))?.['keys'];
    for (const one of Array.isArray(names) ? names.map(String) : []) {
      if (engine === mount && one === name) continue;
      const details = (await read('GET', `${engine}/config/${one}`))?.['connection_details'] as
        | ResponseFields
        | undefined;
      const url = details?.['connection_url'];
      if (typeof url !== 'string' || accountOf(details?.['username'], url) !== username) continue;
      found.push({ name: `${engine}/${one}`, target: targetOf(url) });
    }
  }
  // Each has engines of its own, which a login of this one does not see.
  const namespaces = getListKeys(await caller.request(...apiCall('listNamespaces'), undefined, options));
  unseen.push(...namespaces.map((one) => `the namespace ${one}`));
  return { found, unseen };
}

/** Older connections have the login in the address itself, of which the server shows the name. */
function accountOf(username: unknown, url: string): string | undefined {
  if (typeof username === 'string' && username !== '') return username;
  const [, named] = /^(?:[a-z]+:\/\/)?([^:@/]+)(?::[^@]*)?@/.exec(url) ?? [];
  return named;
}

function targetOf(url: string): DatabaseAddress | undefined {
  try {
    return parseConnectionUrl(url);
  } catch {
    return undefined;
  }
}

/**
 * A new password for the account locks out everybody else who uses it.
 * @param elsewhere names of neighbours that are known to use another database server.
 * @throws QuorateError `database-account-unfit` for the first neighbour that uses the account at the same database, or may do so.
 */
export async function assertDatabaseAccountNotShared(
  { mount, name, username, target }: DatabaseConnectionConfig,
  neighbours: readonly ConnectionSharingDatabaseAccount[],
  elsewhere: readonly string[],
): Promise<void> {
  for (const other of neighbours) {
    const known = target !== undefined && other.target !== undefined;
    const sameness: Sameness = known ? await detectSameDatabaseServer(target, other.target) : 'unknown';
    if (sameness === 'other' || (sameness === 'unknown' && elsewhere.includes(other.name))) continue;
    const own =
      'Give one of the connections a separate database account: change the admin setting in its setup file, run the SQL that quorate db setup FILE --account-sql prints, then run quorate db setup FILE --new-password.';
    if (sameness === 'same') {
      throw new QuorateError(
        'database-account-unfit',
        `the connection ${other.name} uses the account ${username} at the same database server, and would be locked out`,
        { hint: own },
      );
    }
    throw new QuorateError(
      'database-account-unfit',
      `the connection ${other.name} also uses an account named ${username}; cannot determine whether it is on the same database server as ${mount}/${name}`,
      {
        hint: `If that connection uses another database server, add --other-database ${other.name}. Otherwise the rotation would lock it out. ${own}`,
      },
    );
  }
}

/** `unknown`: a name cannot be resolved from here, or means something only on the machine that uses it. */
type Sameness = 'same' | 'other' | 'unknown';

type Place = Pick<DatabaseAddress, 'engine' | 'host' | 'port'>;
/** Every address of a name; empty where there is none. */
type Resolve = (host: string) => Promise<readonly string[]>;

const resolveHere: Resolve = async (host) =>
  (await lookup(host, { all: true }).catch(() => [])).map(({ address }) => address);

/** Whether two addresses, as one machine uses them, lead to the same database server, however they are spelled. */
export async function detectSameDatabaseServer(
  one: Place,
  two: Place,
  resolve: Resolve = resolveHere,
): Promise<Sameness> {
  if (one.engine !== two.engine) return 'other';
  // A socket of MySQL has no port.
  const hasPorts = one.engine === 'postgresql' || !(one.host.startsWith('/') || two.host.startsWith('/'));
  if (hasPorts && one.port !== two.port) return 'other';
  const [first, second] = [plain(one.host), plain(two.host)];
  if (first === second) return 'same';
  const [here, there] = [isLocal(first), isLocal(second)];
  if (here && there) return 'same';
  // What is local to the one who connects may have another name as well.
  if (here || there) return 'unknown';
  const [some, others] = await Promise.all([addresses(first, resolve), addresses(second, resolve)]);
  if (some.some((address) => others.includes(address))) return 'same';
  return some.length === 0 || others.length === 0 ? 'unknown' : 'other';
}

const plain = (host: string): string => host.toLowerCase().replace(/\.$/, '');

const isLocal = (host: string): boolean => host.startsWith('/') || isLoopbackHost(host);

async function addresses(host: string, resolve: Resolve): Promise<readonly string[]> {
  const found = isIP(host) === 0 ? await resolve(host) : [host];
  // One spelling of each: IPv6 has many.
  return found.map((one) => (isIP(one) === 6 ? new URL(`http://[${one}]`).hostname : one));
}
