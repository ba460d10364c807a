import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { CEREMONY_LOCK_CHECK, offerLockTakeover } from '../cluster/ceremony-lock-steps.ts';
import { offerToCancelKeyOperations } from '../rotation/cancel-stale-rekey-or-generate-root.ts';
import { PENDING_OPERATION_CHECK_CODE } from '../rotation/find-pending-rekey-or-generate-root.ts';
import type { PreflightFinding } from './findings.ts';
import { isErrorFinding } from '../../core/diagnostic-finding.ts';

/**
 * Runs the preflight. If only another ceremony's lock or operations in progress block it, asks the administrator
 * whether those were abandoned. A ceremony that was killed on this machine needs no confirmation.
 */
export async function runPreflightAndResolveConflicts(
  run: CeremonyContext,
  accepted: Map<string, string>,
  runPreflight: () => Promise<readonly PreflightFinding[]>,
): Promise<readonly PreflightFinding[]> {
  let findings = await runPreflight();
  const listFailedCodes = (): readonly string[] =>
    findings.filter(isErrorFinding).flatMap(({ code }) => (accepted.has(code) ? [] : [code]));
  if (hasBlockingFinding(findings, accepted)) return findings;
  if (listFailedCodes().includes(CEREMONY_LOCK_CHECK)) {
    const reason = await offerLockTakeover(run);
    if (reason === undefined) return findings;
    accepted.set(CEREMONY_LOCK_CHECK, reason);
    findings = await runPreflight();
  }
  return listFailedCodes().length > 0 && (await offerToCancelKeyOperations(run)) ? runPreflight() : findings;
}

/** Reports whether a finding stops the ceremony regardless of any answer at the terminal. */
export function hasBlockingFinding(
  findings: readonly PreflightFinding[],
  accepted: ReadonlyMap<string, string>,
): boolean {
  return findings
    .filter(isErrorFinding)
    .some(({ code }) => !accepted.has(code) && code !== CEREMONY_LOCK_CHECK && code !== PENDING_OPERATION_CHECK_CODE);
}
