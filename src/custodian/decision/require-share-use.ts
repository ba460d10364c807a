import { QuorateError } from '../../core/errors.ts';
import {
  type CeremonyInvitation,
  hashCeremonyScriptInInvitation,
} from '../../ceremony-protocol/messages/invitation.ts';
import { StaleInvitationError } from '../joining/verify-cluster.ts';
import { type Rule, decideShareUse, RULES } from './decide-share-use.ts';
import type { OwnFacts, ServerFacts, ShareUse } from './facts.ts';

const DO_NOT_SEND = 'Do not send your share. Warn the other custodians that an unapproved operation was requested.';
const PULL_FILES =
  'Nothing was sent. Pull the reviewed quorate.yaml and roster, and join again. If they are current, warn the other custodians.';

const HINTS: Partial<Record<Rule, string>> = {
  'share': PULL_FILES,
  'peers': PULL_FILES,
  'cluster-id': PULL_FILES,
  'drill-recipients': `${PULL_FILES} The administrator needs a quorate at least as new as yours for a remote drill.`,
};

/**
 * Returns the use that the decision allows.
 * @throws StaleInvitationError if the only problem is that the operation has ended; QuorateError `invitation-invalid`
 * or `cluster-mismatch` for every other refusal.
 */
export function requireShareUse(invitation: CeremonyInvitation, own: OwnFacts, server: ServerFacts): ShareUse {
  const decision = decideShareUse({ task: invitation.task, namespace: invitation.namespace }, own, server);
  if ('allowed' in decision) return decision.allowed;
  const [rule = 'task'] = decision.broken;
  if (rule === 'in-progress') throw new StaleInvitationError(RULES[rule]);
  const hint =
    rule === 'review'
      ? `Nothing was sent. Pull the reviewed script into the folder of quorate.yaml. Or read the script above, and add --accept-script ${abbreviateScriptHash(invitation)}.`
      : (HINTS[rule] ?? DO_NOT_SEND);
  const code = rule === 'cluster-id' ? 'cluster-mismatch' : 'invitation-invalid';
  throw new QuorateError(code, `the invitation is refused: ${RULES[rule]}`, { hint });
}

/** Returns the first 96 bits of the script's hash, by which `--accept-script` names it. */
export const abbreviateScriptHash = (invitation: CeremonyInvitation): string =>
  hashCeremonyScriptInInvitation(invitation).slice('sha256:'.length, 'sha256:'.length + 24);
