import { QuorateError } from '../../../core/errors.ts';
import type { Session } from '../../../vault/peer.ts';
import type { Finding } from '../../findings.ts';
import type { Run } from '../../kind.ts';
import { isDone } from '../../plan/apply.ts';
import { planFindings } from '../../plan/diff.ts';
import type { Plan } from '../../plan/schema.ts';
import { isErrorFinding } from '../../../core/finding.ts';

/** Shows and records the comparison of the plan with the server. @returns the first mismatch. */
export async function comparePlan(run: Run, session: Session, plan: Plan): Promise<Finding | undefined> {
  const findings = await planFindings(session, plan, (index) => isDone(run, index));
  for (const finding of findings) {
    run.people.say(finding.message);
    await run.record({ event: 'check', code: 'plan', ok: !isErrorFinding(finding), finding: finding.message });
  }
  return findings.find(isErrorFinding);
}

export function planMismatch({ message: finding }: Finding): QuorateError {
  return new QuorateError('preflight-failed', `the server's state does not match the plan: ${finding}`, {
    hint: 'Nothing was changed. Review the plan.',
  });
}
