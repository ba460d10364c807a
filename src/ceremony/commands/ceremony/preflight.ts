import type { ScriptKeys } from '../../keys.ts';
import type { PreflightRun } from '../../kind.ts';
import { type LoadedScript, withKnownKeys } from '../../load.ts';
import type { Context } from '../../../cli/context.ts';
import { ceremonyTools } from '../ceremony-setting.ts';
import { temporaryServersOf } from './temporary-servers.ts';
import { walletNodeOpener } from './wallet-node.ts';
import type { Finding } from '../../findings.ts';

/** What a ceremony would find before anybody is asked, on the real cluster, which is not changed. */
export async function livePreflight(
  context: Context,
  { kind, script }: LoadedScript,
  scriptFolder: string,
  keys: ScriptKeys,
  { isRemote = false } = {},
): Promise<readonly Finding[]> {
  const cluster = await context.cluster({ cluster: script.cluster });
  const held = context.heldLogin(cluster);
  const [{ endLogin }, { ceremonyPlace }, policy, tools] = await Promise.all([
    import('./conduct.ts'),
    import('./place.ts'),
    context.policy(),
    ceremonyTools(context),
  ]);
  const place = await ceremonyPlace(context, cluster, script.namespace, held.login);
  try {
    const walletNode = walletNodeOpener(context, {});
    const run: PreflightRun = {
      ...place,
      policy,
      tools,
      scriptFolder,
      walletNode,
      temporaryServers: temporaryServersOf(context),
      signal: context.signal,
      ...(isRemote ? { remote: true } : {}),
    };
    const known = withKnownKeys(script, place.roster);
    const findings = await kind.preflight(known, run, keys);
    if (!isRemote) return findings;
    const { checkRemote, warnOfTickets } = await import('../../remote/preflight.ts');
    return [...findings, ...warnOfTickets(await checkRemote(run, { kind, script: known, findings }))];
  } finally {
    await endLogin(context, held);
  }
}
