import { resolve } from 'node:path';
import type { CommandContext } from '../../cli/command-context.ts';
import type { ExecCommandProviderContext } from '../../credentials/cli/run-program.ts';
import type { CredentialProvider } from '../../credentials/credential.ts';
import type { PrivateSshAgent } from '../../credentials/providers/ssh-agent.ts';
import { getRoleSetting } from '../../credentials/parse-role-option.ts';
import type { ParsedExecOptions } from './parse-options.ts';

type ProviderFactory = (run: ExecCommandProviderContext) => CredentialProvider;

/**
 * Loads only the requested providers, in the order of the receipt.
 * @throws QuorateError `usage`.
 */
export async function loadCredentialProviders(
  context: CommandContext,
  spec: ParsedExecOptions,
  isWatched: boolean,
): Promise<readonly ProviderFactory[]> {
  const { kv, certificates, ssh, transit, kubernetes, databases, reads, writes } = spec;
  const factories: ProviderFactory[] = [];
  if (kv !== undefined) {
    const { createKvSecretProvider } = await import('../../credentials/providers/kv.ts');
    factories.push((run) => createKvSecretProvider(kv, run));
  }
  for (const role of certificates) {
    const { createPkiCertificateProvider } = await import('../../credentials/providers/pki.ts');
    factories.push((run) => createPkiCertificateProvider(role, run));
  }
  if (ssh.length > 0) factories.push(await loadSsh(context, spec));
  for (const role of transit) {
    const { createTransitTokenProvider } = await import('../../credentials/providers/transit.ts');
    factories.push((run) => createTransitTokenProvider(role, run));
  }
  for (const role of kubernetes) {
    const { createKubernetesCredentialProvider } = await import('../../credentials/providers/kubernetes.ts');
    const ca = getRoleSetting(role, 'ca');
    factories.push((run) =>
      createKubernetesCredentialProvider(role, ca === undefined ? undefined : resolve(context.cwd, ca), run),
    );
  }
  for (const database of databases) {
    const { prepareDatabaseCredentialProvider } = await import('../../database/cli/prepare-credential-provider.ts');
    factories.push(await prepareDatabaseCredentialProvider(context, database, database.options));
  }
  if (reads.length + writes.length > 0) {
    const { groupSecretSelectorsByPath, createVaultPathCredentialProvider } =
      await import('../../credentials/providers/generic-vault-path.ts');
    for (const path of [
      ...groupSecretSelectorsByPath('read', reads, isWatched),
      ...groupSecretSelectorsByPath('write', writes, isWatched),
    ]) {
      factories.push((run) => createVaultPathCredentialProvider(path, run));
    }
  }
  return factories;
}

async function loadSsh(context: CommandContext, { ssh }: ParsedExecOptions): Promise<ProviderFactory> {
  const [{ createSshCertificateProvider }, agentModule, { run: runTool }] = await Promise.all([
    import('../../credentials/providers/ssh.ts'),
    import('../../credentials/providers/ssh-agent.ts'),
    context.programs(),
  ]);
  return (run) => {
    let agentPromise: Promise<PrivateSshAgent> | undefined;
    const agent = (): Promise<PrivateSshAgent> =>
      (agentPromise ??= run
        .folder()
        .then(({ path }) => agentModule.PrivateSshAgent.start(path, runTool, context.env['PATH'] ?? '')));
    // The agent runs even if no certificate was issued.
    run.atEnd(async () => {
      await (await agentPromise?.catch(() => undefined))?.stop();
    });
    return createSshCertificateProvider(ssh, { run: runTool, agent }, run);
  };
}
