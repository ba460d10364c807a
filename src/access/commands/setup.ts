import { resolve } from 'node:path';
import type { Context } from '../../cli/context.ts';
import { clusterOptions, loginOption } from '../../cli/cluster-options.ts';
import { changeLines } from '../../cli/changes.ts';
import { defineCommand } from '../../cli/command.ts';
import { logIn } from '../../cli/log-in.ts';
import { lookForLeftovers, runSetup, type SetupTarget } from '../../cli/run-setup.ts';
import { readPath } from '../../vault/api/commands.ts';
import type { Session } from '../../vault/peer.ts';
import { findChanges } from '../../vault/setup/changes.ts';
import { announceSetup } from '../../watch/commands/announce.ts';
import { findCertificateLogins } from '../certificate-logins.ts';
import { findEngineChanges } from '../engines/changes.ts';
import { engineSettings } from '../engines/others.ts';
import { findMissedPaths } from '../missed-paths.ts';
import { findLeftovers, refuseOthersLogins } from '../others.ts';
import { type Abilities, resourcesOf } from '../resources.ts';
import { type AccessSetup, loadAccess } from '../schema.ts';
import { isOlderThan } from '../../vault/flavour.ts';
import type { SealStatus } from '../../vault/peer.ts';
import { QuorateError } from '../../core/errors.ts';

/** `quorate access setup FILE`: makes the roles and authorities of a reviewed file, or tells how they differ. */
export const command = defineCommand({
  arguments: [{ name: 'FILE', description: 'the setup file: roles, their capabilities and networks, and CAs' }],
  options: {
    'check': { description: 'only compare; exit 5 if the server differs from the file' },
    'yes': { description: 'apply the changes without asking' },
    'take-over': { description: 'also modify existing roles that were not created from this file' },
    ...clusterOptions,
    ...loginOption,
  },
  examples: [
    { command: 'quorate access setup build.yaml', text: 'shows what would change, asks, and applies it' },
    {
      command: 'quorate access setup build.yaml --check',
      text: 'for a nightly job: exit 5 if the server has drifted from the file',
    },
  ],
  async run(context, values, [file = '']) {
    const loaded = await loadAccess(resolve(context.cwd, file));
    const { setup } = loaded;
    const { session } = await logIn(context, values, { unchecked: true });
    const { signal } = context;
    const server = await session.peer.sealStatus({ signal });
    const { flavour } = server;
    const resources = resourcesOf(loaded, await abilitiesOf(context, session, setup, server));
    const engines = await findEngineChanges(session, loaded, {
      flavour,
      tell: (mount, publicKey) => {
        context.output.say(`SSH CA public key of ${mount}, for TrustedUserCAKeys on your servers:\n${publicKey}`);
      },
      signal,
    });
    const ready = engines.waiting.length === 0;
    const certificates = await findCertificateLogins(session, setup, { flavour, ready, signal });
    const changes = [...(await findChanges(session, resources, signal)), ...engines.changes, ...certificates.changes];
    if (values['take-over'] !== true) {
      try {
        await refuseOthersLogins(session, setup, changes, signal);
      } catch (error) {
        const differing = changes.filter(({ state }) => state === 'changed');
        for (const line of differing.flatMap((one) => changeLines(context, one))) context.output.say(line);
        throw error;
      }
    }
    for (const { role, text } of await findMissedPaths(session, setup, setup.roles, signal)) {
      context.output.warn(`role ${role} grants access to ${text}`);
    }
    const target: SetupTarget = {
      session,
      changes,
      leftovers: await lookForLeftovers(context, 'roles', () => findLeftovers(session, setup, signal)),
      announce: (paths) => announceSetup(context, session, 'quorate access setup', paths),
      also: (resource) => {
        const data = engineSettings(setup, resource);
        return data === undefined ? undefined : { data, again: false };
      },
    };
    return await runSetup(context, {
      targets: [target],
      waiting: [...engines.waiting, ...certificates.waiting],
      check: values.check === true,
      yes: values.yes === true,
    });
  },
});

/** The oldest Vault on which rate limits for a role of the cert and jwt methods were seen to hold; on 1.14.0 neither does. */
const ROLE_QUOTAS_SINCE = '1.21';

/** Says what the file wants and this server cannot do. */
async function abilitiesOf(
  context: Context,
  session: Session,
  setup: AccessSetup,
  server: SealStatus,
): Promise<Abilities> {
  const { signal, output } = context;
  const live = (await session.read(readPath('readAclPolicy', { name: 'default' }), { signal })) as object | null;
  const checksPolicies = live !== null && 'cas_required' in live;
  if (!checksPolicies && setup['check-and-set'].policies) {
    output.warn(
      'this server does not support check-and-set for policies: any token with write access can overwrite them',
    );
  }
  const { flavour, version } = server;
  const limited = (method: string): string =>
    setup.roles
      .flatMap((one) => (one.method === method && one['logins-per-minute'] !== undefined ? [one.name] : []))
      .join(', ');
  const isCurrentVault = flavour === 'vault' && !isOlderThan(version, ROLE_QUOTAS_SINCE);
  if (limited('jwt') !== '' && !isCurrentVault) {
    throw new QuorateError(
      'document-invalid',
      `this server supports logins-per-minute only for approle and cert roles, not for ${limited('jwt')}`,
      {
        hint: `Remove the setting: a rate limit on a jwt role crashes the request. It works on Vault ${ROLE_QUOTAS_SINCE} or later.`,
      },
    );
  }
  const limitsCertificates = flavour === 'openbao' || isCurrentVault;
  if (limited('cert') !== '' && !limitsCertificates) {
    output.warn(
      `no rate limit set for ${limited('cert')}: Vault before ${ROLE_QUOTAS_SINCE} is not known to enforce one for cert roles`,
    );
  } else if (limited('cert') !== '' && flavour === 'vault' && version === '') {
    output.warn(
      `the server hides its version: the rate limit for ${limited('cert')} is known to work only on Vault ${ROLE_QUOTAS_SINCE} or later`,
    );
  }
  return { checksPolicies, limitsCertificates, limitsLifetimes: flavour === 'openbao' };
}
