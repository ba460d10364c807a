import { omitUndefined } from '../core/omit-undefined.ts';
import type { AuthSettings } from '../config/auth-methods.ts';
import type { CommandContext } from './command-context.ts';
import type { ClusterLoginResult } from '../vault/auth/login-request.ts';
import type { ClusterSelection } from './connect-cluster.ts';

interface LogInOptions {
  /** As `DatabaseTimeouts` of the context. */
  readonly unchecked: boolean;
  readonly lasting?: boolean;
  /** In place of what the choice or `quorate.yaml` says. */
  readonly auth?: AuthSettings;
}

/**
 * Logs in to the cluster that is chosen, at the peer that leads. The session is closed when the command has ended.
 * @throws QuorateError as `Context.cluster`, `Context.login` and `Context.atLeader`.
 */
export async function logInToCluster(
  context: CommandContext,
  choice: ClusterSelection,
  options: LogInOptions,
): Promise<ClusterLoginResult> {
  const { peers, auth } = await context.cluster({ ...choice, ...omitUndefined({ auth: options.auth }) });
  const login = await context.atLeader(peers, (peer) => context.login(peer, auth, options));
  context.atEnd(() => {
    login.session.close();
  });
  return login;
}
