import { isQuorateError } from '../../core/errors.ts';
import { transitTokenRoleName } from '../../credentials/providers/transit-token.ts';
import { readPath } from '../../vault/api/node-vault-commands.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import type { ResponseFields } from '../../vault/responses/parse.ts';
import type { StaleResource } from '../../vault/setup/stale-resources.ts';
import type { VaultResource } from '../../vault/setup/resource.ts';
import {
  listCertAuthRolesWithPkiIssuer,
  apiKeyAdminPolicyName,
  buildManagedPolicyHeader,
  pkiSigningRolePath,
} from '../build-auth-roles-and-policies.ts';
import type { AccessSetupFile } from '../setup-file-schema.ts';
import { listEngineMounts } from './schema.ts';

/** Maximum lifetime of a PKI engine's certificates, including the CA's. The server's default is 32 days. */
const PKI_MAX_LEASE_TTL_SECONDS = 10 * 365 * 86_400;

const ENGINES = new Set(['pki', 'ssh', 'transit']);

/** Returns an engine's initial settings, which are not checked for drift. The description identifies the setup file. */
export function buildMountSettings(
  setup: AccessSetupFile,
  { path, kind, data }: VaultResource,
): ResponseFields | undefined {
  if (kind !== 'mount' || !ENGINES.has(String(data['type']))) return undefined;
  const lifetimes = setup.certificates.map(({ mount, authority }) =>
    path === `sys/mounts/${mount}` ? (authority['self-signed'] ?? 0) : 0,
  );
  const maxTtlSeconds = Math.max(PKI_MAX_LEASE_TTL_SECONDS, ...lifetimes);
  return {
    description: apiKeyAdminPolicyName(setup),
    ...(data['type'] === 'pki' && { config: { max_lease_ttl: `${maxTtlSeconds}s` } }),
  };
}

/** Returns the mount of the file's engine that `path` belongs to, if that engine was not created from this file. */
export async function findUnmanagedEngine(
  session: PeerSession,
  setup: AccessSetupFile,
  path: string,
  signal: AbortSignal,
): Promise<string | undefined> {
  const mount = listEngineMounts(setup).find(
    (one) => path.startsWith(`${one}/`) || path.includes(`/${transitTokenRoleName(one, '')}`),
  );
  if (mount === undefined) return undefined;
  const existing = (await session.read(readPath('readMount', { mount_point: mount }), {
    signal,
  })) as ResponseFields | null;
  return existing?.['description'] === apiKeyAdminPolicyName(setup) ? undefined : mount;
}

/** Finds roles removed from the file, in engines that the file created. The engines and their CAs are kept. */
export async function findObsoleteEngineRoles(
  session: PeerSession,
  setup: AccessSetupFile,
  signal: AbortSignal,
): Promise<readonly StaleResource[]> {
  const expected = new Set([
    ...[...setup.certificates, ...setup.ssh].flatMap(({ mount, roles }) =>
      roles.map(({ name }) => `${mount}/roles/${name}`),
    ),
    ...listCertAuthRolesWithPkiIssuer(setup).map((role) => pkiSigningRolePath(setup, role)),
  ]);
  const mountsRequest = session.read(readPath('mounts'), { signal }).catch((error: unknown) => {
    // A token that sets up only auth roles need not be allowed to list mounts.
    if (expected.size === 0 && isQuorateError(error, 'denied')) return null;
    throw error;
  });
  const mounts = (await mountsRequest) as Readonly<Record<string, ResponseFields | undefined>> | null;
  const obsolete: StaleResource[] = [];
  for (const [mount, mountInfo] of Object.entries(mounts ?? {})) {
    if (
      mountInfo?.['description'] !== apiKeyAdminPolicyName(setup) ||
      (mountInfo['type'] !== 'pki' && mountInfo['type'] !== 'ssh')
    )
      continue;
    for (const name of await session.list(`${mount}roles`, { signal })) {
      const path = `${mount}roles/${name}`;
      if (!expected.has(path)) obsolete.push({ path, lines: [] });
    }
  }
  return obsolete;
}

/** Finds the token roles and policies of transit keys removed from the file, by policy header. The keys are kept. */
export async function findObsoleteTransitTokenRoles(
  session: PeerSession,
  setup: AccessSetupFile,
  policies: readonly string[],
  signal: AbortSignal,
): Promise<readonly StaleResource[]> {
  const expected = new Set(setup['encryption-keys'].map(({ mount, name }) => transitTokenRoleName(mount, name)));
  const obsolete: StaleResource[] = [];
  for (const name of policies.filter((one) => one.startsWith('quorate-key.') && !expected.has(one))) {
    const path = readPath('readAclPolicy', { name });
    const existing = (await session.read(path, { signal })) as ResponseFields | null;
    if (!String(existing?.['policy']).startsWith(buildManagedPolicyHeader(setup))) continue;
    const role = readPath('getTokenRole', { role_name: name });
    if ((await session.read(role, { signal })) !== null) obsolete.push({ path: role, lines: [] });
    obsolete.push({ path, lines: [] });
  }
  return obsolete;
}
