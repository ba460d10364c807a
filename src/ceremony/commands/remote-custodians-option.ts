import type { CommandContext } from '../../cli/command-context.ts';

/** The option of `init` and `adopt` that sets up tickets. */
export const remoteCustodiansOption = {
  'remote-custodians': {
    value: 'ANSWER',
    choices: ['yes', 'no'],
    description: 'set up Vault tokens (tickets) for custodians on their own machines (default: prompt at a terminal)',
  },
} as const;

/** Returns the option's value, else the answer to a prompt, else undefined. */
export async function askWhetherCustodiansAreRemote(
  { prompts }: Pick<CommandContext, 'prompts'>,
  option: string | undefined,
  mayAsk: boolean,
): Promise<boolean | undefined> {
  if (option !== undefined) return option === 'yes';
  if (!mayAsk || !prompts.interactive) return undefined;
  return prompts.confirm('Will custodians take part in ceremonies from their own machines?');
}
