import * as v from 'valibot';
import { mayContainSecret } from '../../core/secret-detection.ts';
import { type Decision, decisionSchema } from '../shares/share-version-state.ts';

/** Returns the decision that `--as` and `--reason` state; undefined unless each is one line without a secret. */
export function parseDecision(by: string | undefined, reason: string | undefined): Decision | undefined {
  const decision = { by: by?.trim(), reason: reason?.trim(), time: new Date().toISOString() };
  return v.is(decisionSchema, decision) && ![decision.by, decision.reason].some(mayContainSecret)
    ? decision
    : undefined;
}
