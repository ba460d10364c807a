import { omitUndefined } from '../core/omit-undefined.ts';
import type { AuthSettings } from '../config/auth-methods.ts';
import type { CommandContext } from './command-context.ts';
import type { ClusterLoginResult } from '../vault/auth/login-request.ts';
import type { ClusterSelection } from './connect-cluster.ts';

interface LogInOptions {
  /** See `LoginOptions` of the command context. */
  readonly unchecked: boolean;
  readonly lasting?: boolean;
  /** Overrides the auth method of the selection and of `quorate.yaml`. */
  readonly auth?: AuthSettings;
}

/**
 * Logs in to the selected cluster's active node. The session is closed when the command ends.
 * @throws QuorateError as `CommandContext.cluster`, `CommandContext.login` and `CommandContext.atLeader`.
 */
export async function logInToCluster(
  context: CommandContext,
  selection: ClusterSelection,
  options: LogInOptions,
): Promise<ClusterLoginResult> {
  const { peers, auth } = await context.cluster({ ...selection, ...omitUndefined({ auth: options.auth }) });
  const login = await context.atLeader(peers, (peer) => context.login(peer, auth, options));
  context.atEnd(() => {
    login.session.close();
  });
  return login;
}
