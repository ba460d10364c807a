import { apiCall } from '../../vault/api/commands.ts';
import type { VaultResponse, PeerSession } from '../../vault/cluster/peer.ts';
import { type RootTokenPlanAction, formatPlanActionTitle, type RootTokenPlan } from './root-token-plan-schema.ts';
import { SERVER_PRODUCT_NAMES } from '../../vault/cluster/server-product.ts';
import { isUnmountedPathResponse } from '../../vault/responses/errors.ts';

/** Where an auth method or a secrets engine is enabled, read or tuned, and what is mounted there. */
interface MountPath {
  readonly kind: 'auth' | 'secret';
  /** As other paths begin: `auth/approle`, `database`. */
  readonly at: string;
  readonly tunes: boolean;
}

const METHOD = { read: 'get', write: 'post', delete: 'delete' } as const;

/**
 * What an action of a plan needs and the server lacks, so that it is known before anybody gives a share: the auth method
 * or engine below which it works, the path itself, and that this path can be written or deleted.
 *
 * Servers tell the help of a path to every token, whatever its policies (OpenBao 2.7.2, HashiCorp Vault 1.14.0): the login
 * of a ceremony need not be able to read what the plan is about.
 * @returns undefined when nothing is missing, or nobody can tell.
 */
export async function findMissingPlanPrerequisite(
  session: PeerSession,
  plan: RootTokenPlan,
  index: number,
): Promise<string | undefined> {
  const one = plan[index];
  if (one === undefined) return undefined;
  const before = plan.slice(0, index);
  const mount = parseMountPath(one.path);
  if (mount !== undefined) return lacksMount(session, before, one, mount);
  const above = mountAbove(before, one.path);
  if (above?.one.action === 'write') return undefined;
  if (above !== undefined) {
    return one.action === 'write'
      ? `${formatPlanActionTitle(above.one, above.index)} removes the mount that this action needs`
      : undefined;
  }
  if (one.path.startsWith('sys/audit/') && one.action !== 'delete') return lacksAudit(session, one);
  if (one.path.startsWith('sys/namespaces/') && (await isFreeVault(session))) {
    return 'namespaces need OpenBao, or HashiCorp Vault Enterprise';
  }
  const help = await fetchPathHelp(session, one.path);
  if (isUnmountedPathResponse(help)) {
    // What is not there is deleted already.
    if (one.action === 'delete') return undefined;
    const [first = '', second = ''] = one.path.split('/');
    return first === 'auth'
      ? `no auth method is enabled at auth/${second}/`
      : `no secrets engine is enabled at ${first}/`;
  }
  if (help.status === 404) return `${await describeServer(session)} has no such path`;
  return refusesMethod(one, help);
}

async function lacksMount(
  session: PeerSession,
  before: RootTokenPlan,
  one: RootTokenPlanAction,
  { kind, at, tunes }: MountPath,
): Promise<string | undefined> {
  const last = before.findLast(({ path }) => {
    const other = parseMountPath(path);
    return other?.at === at && !other.tunes;
  });
  const isThere =
    last === undefined || last.action === 'read'
      ? !isUnmountedPathResponse(await fetchPathHelp(session, at))
      : last.action === 'write';
  const what = kind === 'auth' ? 'auth method' : 'secrets engine';
  if (one.action === 'write' && !tunes) return isThere ? undefined : lacksType(session, kind, one.data['type']);
  return isThere || one.action === 'delete' ? undefined : `no ${what} is enabled at ${at}/`;
}

/** Whether the server has no plugin of that name, as far as this login may ask. */
async function lacksType(session: PeerSession, kind: MountPath['kind'], type: unknown): Promise<string | undefined> {
  // `kv-v2` is written for `kv` with an option.
  const name = typeof type === 'string' ? type.replace(/^kv-v[12]$/, 'kv') : '';
  if (!/^[\w-]+$/.test(name) || name === 'plugin') return undefined;
  // Namespaces have no catalogue of their own.
  const { status } = await session.inNamespace('').request(...apiCall('readPlugin', { type: kind, name }));
  return status === 404 ? `${await describeServer(session)} has no plugin ${name}` : undefined;
}

async function lacksAudit(session: PeerSession, one: RootTokenPlanAction): Promise<string | undefined> {
  if (one.action !== 'write') return undefined;
  const { flavour } = await session.peer.sealStatus();
  return flavour === 'openbao'
    ? 'OpenBao enables audit devices only from its configuration, unless unsafe_allow_api_audit_creation is set there'
    : undefined;
}

function refusesMethod(one: RootTokenPlanAction, { status, body }: VaultResponse): string | undefined {
  const paths = (body as { openapi?: { paths?: unknown } } | null)?.openapi?.paths;
  if (status !== 200 || typeof paths !== 'object' || paths === null) return undefined;
  const routes = Object.entries(paths) as [string, Readonly<Record<string, unknown>>][];
  // A versioned engine has a route for all that is written as to the one without versions.
  if (routes.length === 1 && routes[0]?.[0] === '/^.*$') {
    const [mount = '', ...rest] = one.path.split('/');
    return `${mount}/ is a KV version 2 engine: use the path ${mount}/data/${rest.join('/')}`;
  }
  const methods = new Set(routes.flatMap(([, route]) => Object.keys(route)));
  const known = ['get', 'post', 'delete'].some((method) => methods.has(method));
  return !known || methods.has(METHOD[one.action]) ? undefined : `the path does not support ${one.action}`;
}

function parseMountPath(path: string): MountPath | undefined {
  const [, type, rest = ''] = /^sys\/(auth|mounts)\/(.+)$/.exec(path) ?? [];
  if (type === undefined) return undefined;
  const name = rest.replace(/\/tune$/, '');
  return {
    kind: type === 'auth' ? 'auth' : 'secret',
    at: type === 'auth' ? `auth/${name}` : name,
    tunes: name !== rest,
  };
}

/** The action before it that enables or disables what it works below. */
function mountAbove(
  before: RootTokenPlan,
  path: string,
): { readonly one: RootTokenPlanAction; readonly index: number } | undefined {
  const index = before.findLastIndex((one) => {
    const mount = parseMountPath(one.path);
    return mount !== undefined && !mount.tunes && one.action !== 'read' && path.startsWith(`${mount.at}/`);
  });
  const one = before[index];
  return one === undefined ? undefined : { one, index };
}

function fetchPathHelp(session: PeerSession, path: string): Promise<VaultResponse> {
  return session.request('GET', path, undefined, { query: { help: '1' } });
}

/** Its help has all the same the paths that only the Enterprise edition serves (1.14.0 to 2.0.1). */
async function isFreeVault({ peer }: PeerSession): Promise<boolean> {
  const { flavour, version } = await peer.sealStatus();
  if (flavour !== 'vault') return false;
  return version === '' ? (await peer.health()).enterprise === false : !/\+(?:ent|prem)/.test(version);
}

async function describeServer({ peer }: PeerSession): Promise<string> {
  const { flavour, version } = await peer.sealStatus();
  return `${SERVER_PRODUCT_NAMES[flavour]} ${version}`.trimEnd();
}
