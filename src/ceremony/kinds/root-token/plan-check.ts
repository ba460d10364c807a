import { QuorateError } from '../../../core/errors.ts';
import type { Session } from '../../../vault/peer.ts';
import type { Finding } from '../../findings.ts';
import type { Run } from '../../kind.ts';
import { isDone } from '../../plan/apply.ts';
import { planFindings } from '../../plan/diff.ts';
import type { Plan } from '../../plan/schema.ts';

/** Shows and records the comparison of the plan with the server. @returns the first mismatch. */
export async function comparePlan(run: Run, session: Session, plan: Plan): Promise<Finding | undefined> {
  const findings = await planFindings(session, plan, (index) => isDone(run, index));
  for (const { finding, ok } of findings) {
    run.people.say(finding);
    await run.record({ event: 'check', code: 'plan', ok, finding });
  }
  return findings.find(({ ok }) => !ok);
}

export function planMismatch({ finding }: Finding): QuorateError {
  return new QuorateError('preflight-failed', `the server is not as the plan expects: ${finding}`, {
    hint: 'Nothing was changed. Review the plan.',
  });
}
