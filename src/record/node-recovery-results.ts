import { findRecordedChecks, getCeremonyOpenedEvent, type RecordLine } from './events.ts';

/** The checks with which the last step of a `recover-node` ceremony records its results. */
export const WALLET_RECOVERED_CHECK = 'wallet-recovered';
export const RECOVERY_NEXT_STEP_CHECK = 'next-step';

export interface NodeRecoverySummary {
  /** The wallets and keyrings for which nothing is left to do. */
  readonly recovered: readonly string[];
  readonly unfinished: readonly { readonly wallet: string; readonly problem: string; readonly fix: string }[];
  /** The steps that follow every recovery. */
  readonly next: readonly { readonly text: string; readonly command?: string }[];
}

/** Returns the results of a completed `recover-node` ceremony, and nothing for other kinds. */
export function summariseNodeRecovery(lines: readonly RecordLine[]): { readonly recovery?: NodeRecoverySummary } {
  if (getCeremonyOpenedEvent(lines).kind !== 'recover-node') return {};
  // An interrupted session may have recorded other results.
  const lastStep = lines.slice(lines.findLastIndex(({ event }) => event === 'step.started'));
  const results = findRecordedChecks(lastStep, WALLET_RECOVERED_CHECK).map((one) => ({
    ...one,
    wallet: String(one.facts?.['wallet']),
  }));
  return {
    recovery: {
      recovered: results.filter(({ ok }) => ok).map(({ wallet }) => wallet),
      unfinished: results
        .filter(({ ok }) => !ok)
        .map(({ wallet, finding, mend = '' }) => ({ wallet, problem: finding, fix: mend })),
      next: findRecordedChecks(lastStep, RECOVERY_NEXT_STEP_CHECK).map(({ finding, facts }) => ({
        text: finding,
        ...(typeof facts?.['command'] === 'string' && { command: facts['command'] }),
      })),
    },
  };
}
