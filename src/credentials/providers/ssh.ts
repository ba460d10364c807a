import type { SubprocessRunner } from '../../core/programs/run.ts';
import { Secret } from '../../core/secret.ts';
import { type CredentialIssueOptions, computeLifetimeFromExpiry, type CredentialProvider } from '../credential.ts';
import { IdempotencyKey, issueCredentialIdempotently } from '../idempotency.ts';
import type { CredentialProviderContext } from '../credential-provider-context.ts';
import type { SecretsEngineRoleRequest } from '../parse-role-option.ts';
import type { PrivateSshAgent } from './ssh-agent.ts';
import {
  inspectSshCertificate,
  type SignedSshKey,
  signNewSshKey,
  type SshCertificateDetails,
} from './ssh-certificate.ts';
import { assertCertificateNotExpired, isInFirstHalfOfValidity } from './certificate-validity.ts';

interface SshTools {
  readonly run: SubprocessRunner;
  /** Starts the program's agent at the first call. */
  readonly agent: () => Promise<PrivateSshAgent>;
}

type Identity = SignedSshKey & SshCertificateDetails & { readonly role: string };

/**
 * Provides SSH certificates in a private agent. They cannot be revoked, but their keys are destroyed with the agent.
 */
export function createSshCertificateProvider(
  specs: readonly SecretsEngineRoleRequest[],
  { run, agent }: SshTools,
  context: CredentialProviderContext,
): CredentialProvider {
  const { session } = context.login;
  const roles = specs.map((spec) => ({ spec, key: IdempotencyKey.forRole(session, spec, context.idempotencyKey) }));

  const issue = async (
    { spec, key }: (typeof roles)[number],
    { previous, ...options }: CredentialIssueOptions,
  ): Promise<Identity> => {
    const role = `${spec.mount}/${spec.role}`;
    const inspect = async (signed: SignedSshKey): Promise<Identity> => ({
      role,
      ...signed,
      ...(await inspectSshCertificate(run, signed.certificate)),
    });
    const identity = await issueCredentialIdempotently<Identity>(key, {
      async restore({ key: pem, certificate }) {
        if (previous !== undefined || typeof pem !== 'string' || typeof certificate !== 'string') return undefined;
        const stored = await inspect({ key: Secret.fromText(pem), certificate });
        return isInFirstHalfOfValidity(stored) ? stored : undefined;
      },
      claim: () => ({ issue: async () => inspect(await signNewSshKey(session, spec, options)) }),
      serialize: ({ certificate, key: secret }) => ({ certificate, key: secret.exposeText() }),
      discard({ key: secret }) {
        secret.wipe();
        return Promise.resolve();
      },
    });
    assertCertificateNotExpired(role, identity.expiresAt);
    return identity;
  };

  return async (options) => {
    const [sshAgent, ...identities] = await Promise.all([agent(), ...roles.map((role) => issue(role, options))]);
    const wipe = (): void => {
      for (const { key } of identities) key.wipe();
    };
    return {
      kind: 'ssh',
      name: identities.map(({ role }) => role).join(', '),
      delivery: 'refreshed',
      variables: new Map([['SSH_AUTH_SOCK', sshAgent.socket]]),
      secrets: [],
      lifetime: computeLifetimeFromExpiry(Math.min(...identities.map(({ expiresAt }) => expiresAt))),
      async install() {
        // The agent drops each key when its certificate expires.
        for (const { key, certificate, expiresAt } of identities)
          await sshAgent.add(key, certificate, (expiresAt - Date.now()) / 1000);
        wipe();
      },
      async revoke({ isLast }) {
        wipe();
        const certificates = identities.map(({ role, serial, expiresAt }) => ({
          role,
          serial,
          expires: new Date(expiresAt).toISOString(),
        }));
        // The last credential's report covers the agent, and therefore the earlier keys too.
        if (!isLast) return { state: 'proved', facts: { certificates }, left: [] };
        const [hasAgentExited, ...cleared] = await Promise.all([
          sshAgent.stop(),
          ...roles.map(async ({ key }) => key?.clear()),
        ]);
        const left = certificates
          .filter((_, index) => cleared[index] === false)
          .map(
            ({ role, expires }) =>
              `could not destroy the private key for ${role} that is stored for the idempotency key: it works until ${expires}`,
          );
        if (!hasAgentExited)
          left.push("the program's ssh-agent is still running: its key works until its certificate expires");
        const facts = { certificates, agent: hasAgentExited ? 'gone' : 'unknown' };
        return { state: left.length === 0 ? 'proved' : 'failed', facts, left };
      },
    };
  };
}
