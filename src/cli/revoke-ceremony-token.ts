import type { CommandContext, CeremonyAdminSession } from './command-context.ts';

/** Revokes the command's tokens, and prints the accessor of any that could not be revoked. */
export async function revokeCeremonyToken(
  { output }: Pick<CommandContext, 'output'>,
  cachedLogin: Pick<CeremonyAdminSession, 'end'>,
): Promise<void> {
  for (const accessor of await cachedLogin.end()) {
    output.say(`The ceremony's token may stay valid until it expires: accessor ${accessor}`);
  }
}
