import type { CommandContext } from '../../cli/command-context.ts';
import { QuorateError } from '../../core/errors.ts';
import { toShellExitStatus } from '../../core/programs/child-process-group.ts';
import { CORRECT_RESTART_COMMAND_HINT } from '../engine/corrected-restart-command.ts';
import type { RestartCommand } from '../people/participant-prompts.ts';

const RESTART_COMMAND_TIMEOUT_MS = 30 * 60_000;
/** Standard input may hold shares, and standard output is reserved for the result. ssh and sudo prompt on /dev/tty. */
const REDIRECTIONS = 'exec </dev/null >&2';

/**
 * Runs a script's restart command for one peer. The peer's name and host are passed in variables, so that they are
 * never parsed as shell code. The command gets no token.
 * @throws QuorateError `program-failed`, `cancelled`.
 */
export async function runRestartCommand(
  context: CommandContext,
  peer: string,
  { line, host, folder }: RestartCommand,
): Promise<void> {
  const env = { ...(await context.programEnvironment()), QUORATE_PEER: peer, QUORATE_PEER_HOST: host };
  context.prompts.quiet(false);
  try {
    const job = await context.startJob({ command: ['/bin/sh', '-c', `${REDIRECTIONS}\n${line}`], env, cwd: folder });
    const stopSignal = AbortSignal.any([context.signal, AbortSignal.timeout(RESTART_COMMAND_TIMEOUT_MS)]);
    const terminate = (): void => {
      job.kill('SIGTERM');
    };
    stopSignal.addEventListener('abort', terminate, { once: true });
    const status = toShellExitStatus(await job.ended);
    stopSignal.removeEventListener('abort', terminate);
    if (context.signal.aborted) throw new QuorateError('cancelled', 'interrupted during the restart command');
    if (status === 0) return;
    const failure = stopSignal.aborted
      ? `did not exit within ${RESTART_COMMAND_TIMEOUT_MS / 60_000} minutes`
      : `exited with status ${status}`;
    throw new QuorateError('program-failed', `the restart command for ${peer} ${failure}`, {
      hint: `Restart no other peer. The restart command's output is above, and quorate status shows the state of ${peer}. Fix the cause and resume the ceremony. ${CORRECT_RESTART_COMMAND_HINT}`,
    });
  } finally {
    context.prompts.quiet(true);
  }
}
