import { lookup } from 'node:dns/promises';
import { isIP } from 'node:net';
import { apiCall } from '../../vault/api/node-vault-commands.ts';
import { isLoopbackHost } from '../../vault/http/address.ts';
import { QuorateError } from '../../core/errors.ts';
import type { VaultRequestOptions } from '../../vault/cluster/peer.ts';
import type { VaultRequester } from '../../vault/kv/check-and-set.ts';
import type { DatabaseAddress } from '../drivers/driver-interface.ts';
import { type ResponseFields, getResponseData } from '../../vault/responses/parse.ts';
import type { DatabaseConnectionConfig } from '../connection.ts';
import { parseConnectionUrl } from '../database-address.ts';

/** Another connection that logs in with the same account name. */
export interface SameAccountConnection {
  /** `MOUNT/NAME`, or the setup file that describes it. */
  readonly name: string;
  readonly target: DatabaseAddress | undefined;
}

interface ConnectionSearchResult {
  readonly found: readonly SameAccountConnection[];
  /** Paths that could not be read. Their connections are unknown. */
  readonly unseen: readonly string[];
  /** Child namespaces, which have their own engines and are not searched. */
  readonly namespaces: readonly string[];
}

/**
 * Searches every database secrets engine visible to the token for connections with the same account name.
 * @throws QuorateError from a request.
 */
export async function findConnectionsSharingDatabaseAccount(
  requester: VaultRequester,
  { mount, name, username }: DatabaseConnectionConfig,
  options: VaultRequestOptions,
): Promise<ConnectionSearchResult> {
  const found: SameAccountConnection[] = [];
  const unseen: string[] = [];
  const read = async (method: 'GET' | 'LIST', path: string): Promise<ResponseFields | undefined> => {
    const response = await requester.request(method, path, undefined, options);
    if (response.status === 200) return getResponseData(response);
    if (response.status !== 404) unseen.push(path);
    return undefined;
  };
  // The fallback lists only the mounts on which the token has a capability. The others are not searched.
  const mounts = (await read(...apiCall('mounts'))) ?? (await read(...apiCall('readVisibleMounts')))?.['secret'];
  const engines = Object.entries(mounts ?? {}).flatMap(([path, mountInfo]) =>
    (mountInfo as ResponseFields | null)?.['type'] === 'database' ? [path.replace(/\/$/, '')] : [],
  );
  for (const engine of new Set([mount, ...engines])) {
    const names = (await read('LIST', `${engine}/config`))?.['keys'];
    for (const connectionName of Array.isArray(names) ? names.map(String) : []) {
      if (engine === mount && connectionName === name) continue;
      const details = (await read('GET', `${engine}/config/${connectionName}`))?.['connection_details'] as
        | ResponseFields
        | undefined;
      const url = details?.['connection_url'];
      if (typeof url !== 'string' || getAccountName(details?.['username'], url) !== username) continue;
      found.push({ name: `${engine}/${connectionName}`, target: tryParseConnectionUrl(url) });
    }
  }
  const namespaces = (await read(...apiCall('listNamespaces')))?.['keys'];
  return { found, unseen, namespaces: Array.isArray(namespaces) ? namespaces.map(String) : [] };
}

/**
 * Returns a connection's account name. Older connections embed the credentials in the URL, where Vault shows the name.
 */
function getAccountName(username: unknown, url: string): string | undefined {
  if (typeof username === 'string' && username !== '') return username;
  const [, urlUsername] = /^(?:[a-z]+:\/\/)?([^:@/]+)(?::[^@]*)?@/.exec(url) ?? [];
  return urlUsername;
}

function tryParseConnectionUrl(url: string): DatabaseAddress | undefined {
  try {
    return parseConnectionUrl(url);
  } catch {
    return undefined;
  }
}

/**
 * Checks that no other connection uses the account, because a new password would lock it out.
 * @param knownSeparate names of connections that are known to use another database server.
 * @returns the names of connections that may use the same host on another port: a pooler, or a second server.
 * @throws QuorateError `database-account-unfit` for the first connection that uses, or may use, the account on the same
 * database server.
 */
export async function assertDatabaseAccountNotShared(
  { mount, name, username, target }: DatabaseConnectionConfig,
  otherConnections: readonly SameAccountConnection[],
  knownSeparate: readonly string[],
): Promise<readonly string[]> {
  const onOtherPorts: string[] = [];
  for (const other of otherConnections) {
    const hasAddresses = target !== undefined && other.target !== undefined;
    const match: ServerMatch = hasAddresses ? await detectSameDatabaseServer(target, other.target) : 'unknown';
    if (match === 'other' && hasAddresses && !knownSeparate.includes(other.name)) {
      const hostMatch = await detectSameDatabaseServer(target, { ...other.target, port: target.port });
      if (hostMatch !== 'other') onOtherPorts.push(other.name);
    }
    if (match === 'other' || (match === 'unknown' && knownSeparate.includes(other.name))) continue;
    const separateAccountHint =
      'Give one of the connections a separate database account: change the admin setting in its setup file, run the SQL that quorate db setup FILE --account-sql prints, then run quorate db setup FILE --new-password.';
    if (match === 'same') {
      throw new QuorateError(
        'database-account-unfit',
        `the connection ${other.name} uses the account ${username} at the same database server, and would be locked out`,
        { hint: separateAccountHint },
      );
    }
    throw new QuorateError(
      'database-account-unfit',
      `the connection ${other.name} also uses an account named ${username}; cannot determine whether it is on the same database server as ${mount}/${name}`,
      {
        hint: `If that connection uses another database server, add --other-database ${other.name}. Otherwise the rotation would lock it out. ${separateAccountHint}`,
      },
    );
  }
  return onOtherPorts;
}

/** `unknown`: a name cannot be resolved from here, or is meaningful only on the machine that uses it. */
type ServerMatch = 'same' | 'other' | 'unknown';

type ServerAddress = Pick<DatabaseAddress, 'engine' | 'host' | 'port'>;
/** Resolves a host name to all its addresses, or to none if the lookup fails. */
type Resolve = (host: string) => Promise<readonly string[]>;

const resolveLocally: Resolve = async (host) =>
  (await lookup(host, { all: true }).catch(() => [])).map(({ address }) => address);

/** Determines whether two addresses used by one machine refer to the same database server, however they are spelled. */
export async function detectSameDatabaseServer(
  firstServer: ServerAddress,
  secondServer: ServerAddress,
  resolve: Resolve = resolveLocally,
): Promise<ServerMatch> {
  if (firstServer.engine !== secondServer.engine) return 'other';
  // A MySQL socket has no port.
  const hasPorts =
    firstServer.engine === 'postgresql' || !(firstServer.host.startsWith('/') || secondServer.host.startsWith('/'));
  if (hasPorts && firstServer.port !== secondServer.port) return 'other';
  const [firstHost, secondHost] = [normaliseHost(firstServer.host), normaliseHost(secondServer.host)];
  if (firstHost === secondHost) return 'same';
  const [isFirstLocal, isSecondLocal] = [isLocal(firstHost), isLocal(secondHost)];
  if (isFirstLocal && isSecondLocal) return 'same';
  // The connecting machine may also reach itself under another name.
  if (isFirstLocal || isSecondLocal) return 'unknown';
  const [firstAddresses, secondAddresses] = await Promise.all([
    resolveAddresses(firstHost, resolve),
    resolveAddresses(secondHost, resolve),
  ]);
  if (firstAddresses.some((address) => secondAddresses.includes(address))) return 'same';
  return firstAddresses.length === 0 || secondAddresses.length === 0 ? 'unknown' : 'other';
}

const normaliseHost = (host: string): string => host.toLowerCase().replace(/\.$/, '');

const isLocal = (host: string): boolean => host.startsWith('/') || isLoopbackHost(host);

async function resolveAddresses(host: string, resolve: Resolve): Promise<readonly string[]> {
  const addresses = isIP(host) === 0 ? await resolve(host) : [host];
  // Normalise IPv6 addresses, which have many spellings.
  return addresses.map((one) => (isIP(one) === 6 ? new URL(`http://[${one}]`).hostname : one));
}
