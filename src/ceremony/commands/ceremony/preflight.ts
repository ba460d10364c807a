import type { ScriptKeys } from '../../keys.ts';
import type { LoadedScript } from '../../load.ts';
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
    return await kind.preflight(
      script,
      {
        ...place,
        policy,
        tools,
        scriptFolder,
        walletNode,
        temporaryServers: temporaryServersOf(context),
        signal: context.signal,
      },
      keys,
    );
  } finally {
    await endLogin(context, held);
  }
}
