import type { Run } from './kind.ts';
import { LOCK, offerTakeOver } from './lock-steps.ts';
import { offerToCancel } from './rotation/sweep.ts';
import { UNDER_WAY } from './rotation/under-way.ts';
import type { Finding } from './findings.ts';
import { isErrorFinding } from '../core/finding.ts';

/**
 * Where nothing but the lock of another ceremony, or operations under way, stops this one, people are asked whether that
 * is over. What was killed on this machine is known to be.
 */
export async function lookAndOffer(
  run: Run,
  accepted: Map<string, string>,
  look: () => Promise<readonly Finding[]>,
): Promise<readonly Finding[]> {
  let findings = await look();
  const failed = (): readonly string[] =>
    findings.filter(isErrorFinding).flatMap(({ code }) => (accepted.has(code) ? [] : [code]));
  if (cannotStart(findings, accepted)) return findings;
  if (failed().includes(LOCK)) {
    const why = await offerTakeOver(run);
    if (why === undefined) return findings;
    accepted.set(LOCK, why);
    findings = await look();
  }
  return failed().length > 0 && (await offerToCancel(run)) ? look() : findings;
}

/** Whether a finding stops the ceremony, whatever is answered at the terminal. */
export function cannotStart(findings: readonly Finding[], accepted: ReadonlyMap<string, string>): boolean {
  return findings.filter(isErrorFinding).some(({ code }) => !accepted.has(code) && code !== LOCK && code !== UNDER_WAY);
}
