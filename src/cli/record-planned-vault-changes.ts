import { rethrowUnexpected } from '../core/errors.ts';
import { writePlannedVaultChangeRecord } from '../vault/setup/planned-change-records.ts';
import type { CommandContext } from './command-context.ts';
import type { PeerSession } from '../vault/cluster/peer.ts';

/**
 * Leaves word for `quorate watch` of what a setup is about to change, so that nobody is told of its changes. Any command
 * that sets up a server calls it once it may begin. It never stops the setup.
 * @param command as people call it: `quorate db setup`.
 * @param paths what it will write or delete, as the API names it.
 */
export async function recordPlannedVaultChanges(
  context: CommandContext,
  session: PeerSession,
  command: string,
  paths: readonly string[],
): Promise<void> {
  const config = await context.config();
  if (config === undefined || paths.length === 0) return;
  const warn = (why: string): void => {
    context.output.warn(
      `quorate watch will alert on these changes, because quorate could not record that they are planned: ${why}`,
    );
  };
  try {
    const missing = await writePlannedVaultChangeRecord(config.records, session, { command, paths: [...paths] });
    // Who follows no log here needs no advice on it.
    if (missing === 'denied' && config.watch.logs.length > 0) {
      warn('the token has no access to sys/audit and sys/audit-hash/*');
    }
  } catch (error) {
    rethrowUnexpected(error);
    warn(error.message);
  }
}
