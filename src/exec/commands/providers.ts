import { resolve } from 'node:path';
import type { Context } from '../../cli/context.ts';
import type { ProgramContext } from '../../cli/run-program.ts';
import type { Provider } from '../../credentials/credential.ts';
import type { PrivateAgent } from '../../credentials/providers/ssh-agent.ts';
import { readSetting } from '../../credentials/role-request.ts';
import type { ExecSpec } from './spec.ts';

type ProviderFactory = (run: ProgramContext) => Provider;

/** Loads only the providers that are requested. Their order is that of the receipt. @throws QuorateError `usage`. */
export async function loadProviders(
  context: Context,
  spec: ExecSpec,
  isWatched: boolean,
): Promise<readonly ProviderFactory[]> {
  const { kv, certificates, ssh, transit, kubernetes, databases, reads, writes } = spec;
  const factories: ProviderFactory[] = [];
  if (kv !== undefined) {
    const { kvProvider } = await import('../../credentials/providers/kv.ts');
    factories.push((run) => kvProvider(kv, run));
  }
  for (const role of certificates) {
    const { pkiProvider } = await import('../../credentials/providers/pki.ts');
    factories.push((run) => pkiProvider(role, run));
  }
  if (ssh.length > 0) factories.push(await loadSsh(context, spec));
  for (const role of transit) {
    const { transitProvider } = await import('../../credentials/providers/transit.ts');
    factories.push((run) => transitProvider(role, run));
  }
  for (const role of kubernetes) {
    const { kubernetesProvider } = await import('../../credentials/providers/kubernetes.ts');
    const ca = readSetting(role, 'ca');
    factories.push((run) => kubernetesProvider(role, ca === undefined ? undefined : resolve(context.cwd, ca), run));
  }
  for (const database of databases) {
    const { prepareDatabase } = await import('../../database/commands/provider.ts');
    factories.push(await prepareDatabase(context, database, database.options));
  }
  if (reads.length + writes.length > 0) {
    const { groupSelectors, pathProvider } = await import('../../credentials/providers/path.ts');
    for (const path of [...groupSelectors('read', reads, isWatched), ...groupSelectors('write', writes, isWatched)]) {
      factories.push((run) => pathProvider(path, run));
    }
  }
  return factories;
}

async function loadSsh(context: Context, { ssh }: ExecSpec): Promise<ProviderFactory> {
  const [{ sshProvider }, agents, { run: runTool }] = await Promise.all([
    import('../../credentials/providers/ssh.ts'),
    import('../../credentials/providers/ssh-agent.ts'),
    context.programs(),
  ]);
  return (run) => {
    let starting: Promise<PrivateAgent> | undefined;
    const agent = (): Promise<PrivateAgent> =>
      (starting ??= run
        .folder()
        .then(({ path }) => agents.PrivateAgent.start(path, runTool, context.env['PATH'] ?? '')));
    // The agent runs even if no certificate was issued.
    run.atEnd(async () => {
      await (await starting?.catch(() => undefined))?.stop();
    });
    return sshProvider(ssh, { run: runTool, agent }, run);
  };
}
