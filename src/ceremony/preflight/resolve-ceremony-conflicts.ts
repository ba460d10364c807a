import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { CEREMONY_LOCK_CHECK, offerLockTakeover } from '../cluster/ceremony-lock-steps.ts';
import { offerToCancelKeyOperations } from '../rotation/cancel-stale-key-operations.ts';
import { PENDING_OPERATION_CHECK_CODE } from '../rotation/pending-key-operations.ts';
import type { PreflightFinding } from './findings.ts';
import { isErrorFinding } from '../../core/diagnostic-finding.ts';

/**
 * Where nothing but the lock of another ceremony, or operations under way, stops this one, people are asked whether that
 * is over. What was killed on this machine is known to be.
 */
export async function runPreflightAndResolveConflicts(
  run: CeremonyContext,
  accepted: Map<string, string>,
  look: () => Promise<readonly PreflightFinding[]>,
): Promise<readonly PreflightFinding[]> {
  let findings = await look();
  const failed = (): readonly string[] =>
    findings.filter(isErrorFinding).flatMap(({ code }) => (accepted.has(code) ? [] : [code]));
  if (hasBlockingFinding(findings, accepted)) return findings;
  if (failed().includes(CEREMONY_LOCK_CHECK)) {
    const why = await offerLockTakeover(run);
    if (why === undefined) return findings;
    accepted.set(CEREMONY_LOCK_CHECK, why);
    findings = await look();
  }
  return failed().length > 0 && (await offerToCancelKeyOperations(run)) ? look() : findings;
}

/** Whether a finding stops the ceremony, whatever is answered at the terminal. */
export function hasBlockingFinding(
  findings: readonly PreflightFinding[],
  accepted: ReadonlyMap<string, string>,
): boolean {
  return findings
    .filter(isErrorFinding)
    .some(({ code }) => !accepted.has(code) && code !== CEREMONY_LOCK_CHECK && code !== PENDING_OPERATION_CHECK_CODE);
}
