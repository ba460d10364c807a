import type { CommandContext } from '../../../cli/command-context.ts';
import type { TemporaryServers } from '../../snapshot/temporary-server.ts';

/** Returns a launcher of temporary local servers. Few ceremonies need one, so the code is loaded on first use. */
export function createLazyTemporaryServerLauncher(context: CommandContext): TemporaryServers {
  const load = async (): Promise<TemporaryServers> => {
    const { createTemporaryServers } = await import('../../snapshot/start-temporary-server.ts');
    const { findServer } = await context.programs();
    return createTemporaryServers({ findServer, env: context.env, signal: context.signal });
  };
  return {
    findProgram: async (flavour) => (await load()).findProgram(flavour),
    start: async (flavour, seal) => (await load()).start(flavour, seal),
  };
}
