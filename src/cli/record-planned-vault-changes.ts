import { rethrowUnexpected } from '../core/errors.ts';
import { writeExpectedConfigChanges } from '../vault/setup/expected-config-changes.ts';
import type { CommandContext } from './command-context.ts';
import type { PeerSession } from '../vault/cluster/peer.ts';

/**
 * Records the changes that a setup is about to make, so that `quorate watch` does not alert on them. Every setup
 * command calls this after confirmation. A failure is only a warning.
 * @param command the command as typed, such as `quorate db setup`.
 * @param paths the API paths to be written or deleted.
 */
export async function recordPlannedVaultChanges(
  context: CommandContext,
  session: PeerSession,
  command: string,
  paths: readonly string[],
): Promise<void> {
  const config = await context.config();
  if (config === undefined || paths.length === 0) return;
  const warn = (reason: string): void => {
    context.output.warn(
      `quorate watch will alert on these changes, because quorate could not record that they are planned: ${reason}`,
    );
  };
  try {
    const missing = await writeExpectedConfigChanges(config.records, session, { command, paths: [...paths] });
    // The warning is irrelevant if no audit log is watched here.
    if (missing === 'denied' && config.watch.logs.length > 0) {
      warn('the token has no access to sys/audit and sys/audit-hash/*');
    }
  } catch (error) {
    rethrowUnexpected(error);
    warn(error.message);
  }
}
