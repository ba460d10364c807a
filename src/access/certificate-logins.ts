import { QuorateError } from '../core/errors.ts';
import type { Flavour } from '../vault/flavour.ts';
import type { Session } from '../vault/peer.ts';
import { applyChanges } from '../vault/setup/apply.ts';
import { type Change, findChange, findChanges } from '../vault/setup/changes.ts';
import type { Resource } from '../vault/setup/resource.ts';
import { currentIssuer } from './engines/issuers.ts';
import { certificateResources, type CertificateRole, certificateRoles } from './resources.ts';
import type { AccessSetup } from './schema.ts';

interface Options {
  readonly flavour: Flavour;
  /** Whether the authorities of the file can sign once its engines are set up; otherwise people have to do something first. */
  readonly ready: boolean;
  readonly signal: AbortSignal;
}

/**
 * What the roles need whose keys are certificates. Where their authority is made by the same file, it is not there yet: the
 * login is told of it once it is.
 * @throws QuorateError `preflight-failed` for an engine without an authority; as `findChanges`.
 */
export async function findCertificateLogins(
  session: Session,
  setup: AccessSetup,
  { flavour, ready, signal }: Options,
): Promise<{ readonly changes: readonly Change[]; readonly waiting: readonly string[] }> {
  const changes: Change[] = [];
  const waiting: string[] = [];
  for (const role of certificateRoles(setup)) {
    const { authority, name } = role;
    const resources = async (): Promise<readonly Resource[] | undefined> => {
      const certificate = await authorityOf(session, role, signal);
      return certificate === undefined ? undefined : certificateResources(setup, role, certificate, flavour);
    };
    const found = await resources();
    if (found !== undefined) {
      changes.push(...(await findChanges(session, found, signal)));
    } else if (!setup.certificates.some(({ mount }) => mount === authority)) {
      throw new QuorateError(
        'preflight-failed',
        `the PKI engine ${authority} has no CA to issue certificates for role ${name}`,
        {
          hint: 'Add the engine under certificates in the setup file, or name an existing engine.',
        },
      );
    } else if (ready) {
      const planned = certificateResources(setup, role, `the CA certificate of ${authority}`, flavour);
      const later = await findChanges(session, planned, signal);
      changes.push(...later.map((change) => ({ ...change, make: makerOf(session, change, resources) })));
    } else {
      waiting.push(`role ${name} needs the CA of ${authority}: run this command again once the CA exists`);
    }
  }
  return { changes, waiting };
}

/** The certificate of whoever signs a role's keys, PEM. */
export const authorityOf = async (
  session: Session,
  { authority }: CertificateRole,
  signal: AbortSignal,
): Promise<string | undefined> => (await currentIssuer(session, authority, signal))?.certificate.toString();

const makerOf =
  (
    session: Session,
    { resource: { path } }: Change,
    resources: () => Promise<readonly Resource[] | undefined>,
  ): NonNullable<Change['make']> =>
  async (signal) => {
    const resource = (await resources())?.find((one) => one.path === path);
    if (resource === undefined)
      throw new QuorateError('server-response', `no CA certificate found for ${path} to trust`);
    const change = await findChange(session, resource, signal);
    await applyChanges(session, [change], { signal, onDone: () => undefined });
  };
