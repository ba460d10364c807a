import { Secret } from '../../core/secret.ts';
import { chooseGithubMaskFileDescriptor, renderGithubMaskCommands } from '../github-mask.ts';
import type { CommandContext } from '../../cli/command-context.ts';

/** Returns a function that masks values in GitHub's log, and throws QuorateError `file-invalid` if it cannot write. */
export function createGithubSecretMasker(context: CommandContext): (secrets: readonly string[]) => Promise<void> {
  const descriptor = chooseGithubMaskFileDescriptor(context.env);
  if (typeof descriptor === 'string') {
    context.output.warn(`secrets are not masked: ${descriptor}`);
    return () => Promise.resolve();
  }
  return async (secrets) => {
    const commands = Secret.fromText(renderGithubMaskCommands(secrets));
    try {
      await (await context.secretOutput(descriptor)).write(commands);
    } finally {
      commands.wipe();
    }
  };
}
