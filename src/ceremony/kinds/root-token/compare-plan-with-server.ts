import { QuorateError } from '../../../core/errors.ts';
import type { PeerSession } from '../../../vault/cluster/peer.ts';
import type { PreflightFinding } from '../../preflight/findings.ts';
import type { CeremonyContext } from '../../engine/ceremony-kind.ts';
import { isPlanActionDone } from '../../plan/apply-root-token-plan.ts';
import { diffPlanAgainstServer } from '../../plan/diff-against-server.ts';
import type { RootTokenPlan } from '../../../ceremony-protocol/scripts/root-token-plan-schema.ts';
import { isErrorFinding } from '../../../core/diagnostic-finding.ts';

/**
 * Compares the plan with the server, and shows and records the result.
 * @returns the first mismatch.
 */
export async function comparePlanWithServer(
  run: CeremonyContext,
  session: PeerSession,
  plan: RootTokenPlan,
): Promise<PreflightFinding | undefined> {
  const findings = await diffPlanAgainstServer(session, plan, (index) => isPlanActionDone(run, index));
  for (const finding of findings) {
    run.people.say(finding.message);
    await run.record({ event: 'check', code: 'plan', ok: !isErrorFinding(finding), finding: finding.message });
  }
  return findings.find(isErrorFinding);
}

export function planMismatchError({ message: finding }: PreflightFinding): QuorateError {
  return new QuorateError('preflight-failed', `the server's state does not match the plan: ${finding}`, {
    hint: 'Nothing was changed. Review the plan in the ceremony script.',
  });
}
