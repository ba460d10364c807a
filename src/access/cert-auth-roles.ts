import { QuorateError } from '../core/errors.ts';
import type { ServerProduct } from '../vault/cluster/server-product.ts';
import type { PeerSession } from '../vault/cluster/peer.ts';
import { applyResourceChanges } from '../vault/setup/apply.ts';
import { type ResourceChange, diffResource, diffResources } from '../vault/setup/diff.ts';
import type { VaultResource } from '../vault/setup/resource.ts';
import { readDefaultIssuer } from './engines/pki-issuers.ts';
import {
  buildCertAuthResources,
  type CertAuthRoleWithPkiIssuer,
  listCertAuthRolesWithPkiIssuer,
} from './build-auth-roles-and-policies.ts';
import type { AccessSetupFile } from './setup-file-schema.ts';

interface Options {
  readonly flavour: ServerProduct;
  /** Whether the file's CAs can sign as soon as its engines are set up, without a manual step. */
  readonly ready: boolean;
  readonly signal: AbortSignal;
}

/**
 * Plans the changes for roles whose keys are certificates. If the same file creates the CA, the role's changes are
 * deferred until the CA exists.
 * @throws QuorateError `preflight-failed` for an engine without a CA; as `diffResources`.
 */
export async function planCertAuthRoles(
  session: PeerSession,
  setup: AccessSetupFile,
  { flavour, ready, signal }: Options,
): Promise<{ readonly changes: readonly ResourceChange[]; readonly waiting: readonly string[] }> {
  const changes: ResourceChange[] = [];
  const waiting: string[] = [];
  for (const role of listCertAuthRolesWithPkiIssuer(setup)) {
    const { authority, name } = role;
    const resources = async (): Promise<readonly VaultResource[] | undefined> => {
      const certificate = await readRoleCaCertificate(session, role, signal);
      return certificate === undefined ? undefined : buildCertAuthResources(setup, role, certificate, flavour);
    };
    const builtResources = await resources();
    if (builtResources !== undefined) {
      changes.push(...(await diffResources(session, builtResources, signal)));
    } else if (!setup.certificates.some(({ mount }) => mount === authority)) {
      throw new QuorateError(
        'preflight-failed',
        `the PKI engine ${authority} has no CA to issue certificates for role ${name}`,
        {
          hint: 'Add the engine under certificates in the setup file, or name an existing engine.',
        },
      );
    } else if (ready) {
      const planned = buildCertAuthResources(setup, role, `the CA certificate of ${authority}`, flavour);
      const deferredChanges = await diffResources(session, planned, signal);
      changes.push(...deferredChanges.map((change) => ({ ...change, make: deferChange(session, change, resources) })));
    } else {
      waiting.push(`role ${name} needs the CA of ${authority}: run this command again once the CA exists`);
    }
  }
  return { changes, waiting };
}

/** Reads the certificate of the CA that signs a role's keys, as PEM. */
export const readRoleCaCertificate = async (
  session: PeerSession,
  { authority }: CertAuthRoleWithPkiIssuer,
  signal: AbortSignal,
): Promise<string | undefined> => (await readDefaultIssuer(session, authority, signal))?.certificate.toString();

const deferChange =
  (
    session: PeerSession,
    { resource: { path } }: ResourceChange,
    resources: () => Promise<readonly VaultResource[] | undefined>,
  ): NonNullable<ResourceChange['make']> =>
  async (signal) => {
    const resource = (await resources())?.find((one) => one.path === path);
    if (resource === undefined)
      throw new QuorateError(
        'server-response',
        `cannot configure ${path}: the CA certificate that it must trust was not found`,
      );
    const change = await diffResource(session, resource, signal);
    await applyResourceChanges(session, [change], { signal, onDone: () => undefined });
  };
