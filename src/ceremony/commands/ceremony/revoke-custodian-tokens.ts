import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { listSentCeremonyInvitations } from '../../remote/sent-invitations.ts';
import { requiresCustodianTokens } from '../../remote/create-invitation.ts';
import {
  revokeCustodianTokensByAccessor,
  listCustodianTokenAccessors,
} from '../../remote/auto-issue-custodian-tokens.ts';
import { CUSTODIAN_TOKEN_TTL_SECONDS } from '../../../ceremony-protocol/tickets/custodian-token-role.ts';
import { deleteCustodianTokenPolicyAndRoles, createCustodianTokenIssuer } from '../../remote/custodian-tokens.ts';
import type { CeremonyEnvironment } from '../../engine/engine.ts';
import { requireClusterLeader, withPeerSession } from '../../../ceremony-protocol/cluster/active-node.ts';
import { RECORD_FILE } from '../../../record/folder.ts';
import { readRecord } from '../../../record/read.ts';
import { upgradeLegacyLine } from '../../../record/legacy-events.ts';
import type { CommandContext } from '../../../cli/command-context.ts';
import { rethrowUnexpected, isQuorateError } from '../../../core/errors.ts';
import { quoteShellWord } from '../../../core/shell-quote.ts';
import { formatRelativePath, wrapLines } from '../../../core/text-layout.ts';

/** Revokes a completed ceremony's manually issued tickets, if any, and reports a failure. */
export async function revokeManuallyIssuedCustodianTokens(
  { cwd, output }: Pick<CommandContext, 'cwd' | 'output'>,
  environment: Pick<CeremonyEnvironment, 'cluster' | 'login' | 'signal'>,
  folder: string,
): Promise<void> {
  const { lines } = await readRecord(join(folder, RECORD_FILE));
  const opened = lines[0];
  if (opened?.event !== 'ceremony.opened' || !listSentCeremonyInvitations(lines).some(requiresCustodianTokens)) return;
  const hadTickets = lines.some((line) => upgradeLegacyLine(line).event === 'tickets.bound');
  const progress = { isLoggedIn: false };
  try {
    const { home = '' } = environment.cluster;
    // A ceremony may have left its namespace sealed.
    const isRevoked = await withPeerSession(environment, await requireClusterLeader(environment), (session) => {
      progress.isLoggedIn = true;
      return deleteCustodianTokenPolicyAndRoles(
        createCustodianTokenIssuer(session.inNamespace(home), folder),
        opened.id,
        { leaveMarker: false },
      );
    });
    if (isRevoked) output.say("This ceremony's tickets (custodians' Vault tokens) are revoked.");
  } catch (error) {
    if (!isQuorateError(error)) throw error;
    // The record does not show tickets that another operator issued if this token cannot read their policy.
    if (!hadTickets && !progress.isLoggedIn) return;
    const text = `This ceremony's manually issued tickets (custodians' Vault tokens), if any, could not be revoked: ${error.message}. They will expire automatically. To revoke them now, the operator who issued them must run:`;
    for (const line of wrapLines(text)) output.say(line);
    output.say(`  quorate custodian ticket ${quoteShellWord(formatRelativePath(cwd, folder))} --end`);
  }
}

/**
 * Revokes the tickets in a ceremony's invitations. Only warns on failure, so that the ceremony's result is not hidden.
 */
export async function revokeCustodianTokensSentInInvitations(
  { output }: Pick<CommandContext, 'output'>,
  environment: Pick<CeremonyEnvironment, 'cluster' | 'login'>,
  folder: string,
): Promise<void> {
  const record = join(folder, RECORD_FILE);
  if (!existsSync(record)) return;
  try {
    const accessors = listCustodianTokenAccessors((await readRecord(record)).lines);
    const unrevoked = await revokeAtAnyPeer(environment, accessors);
    if (unrevoked.length > 0) {
      const hours = CUSTODIAN_TOKEN_TTL_SECONDS / 3600;
      output.warn(
        `these tickets (custodians' Vault tokens) may stay valid until they expire, within ${hours} hours. Accessors: ${unrevoked.join(' ')}`,
      );
    } else if (accessors.length > 0) output.say("The custodians' tickets (Vault tokens) are revoked.");
  } catch (error) {
    rethrowUnexpected(error);
    output.warn(`the custodians' tickets (Vault tokens) may stay valid until they expire: ${error.message}`);
  }
}

/**
 * Tries each peer once and returns the accessors not revoked. Does not wait for an election, so that an interrupted
 * command exits promptly.
 */
async function revokeAtAnyPeer(
  environment: Pick<CeremonyEnvironment, 'cluster' | 'login'>,
  accessors: readonly string[],
): Promise<readonly string[]> {
  let unrevoked = accessors;
  for (const peer of environment.cluster.peers) {
    if (unrevoked.length === 0) break;
    const remaining = unrevoked;
    unrevoked = await withPeerSession(environment, peer, (session) =>
      revokeCustodianTokensByAccessor(session, remaining),
    ).catch((error: unknown) => {
      rethrowUnexpected(error);
      return remaining;
    });
  }
  return unrevoked;
}
