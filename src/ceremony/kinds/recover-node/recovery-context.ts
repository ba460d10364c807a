import type { RecoverNodeScript } from '../../../ceremony-protocol/scripts/recover-node.ts';
import { QuorateError } from '../../../core/errors.ts';
import { mayContainSecret } from '../../../core/secret-detection.ts';
import { findRecordedChecks, MAX_FREE_TEXT_LENGTH, type RecordLineByEventName } from '../../../record/events.ts';
import type { CeremonyContext, PreflightContext } from '../../engine/ceremony-kind.ts';
import type { ReplacementMachine } from './replacement-machine.ts';

/** A part of a wallet's recovery that the ceremony could not do. */
export interface Obstacle {
  readonly problem: string;
  readonly fix: string;
}

export function openMachine(script: RecoverNodeScript, run: PreflightContext): Promise<ReplacementMachine> {
  if (run.replacementMachine === undefined)
    throw new QuorateError('usage', 'this ceremony must run on the machine that replaces the MPC node');
  return run.replacementMachine({ script, scriptFolder: run.scriptFolder });
}

/** Records and prints a result for one wallet: a finding, or an obstacle. */
export async function recordWalletCheck(
  run: CeremonyContext,
  code: string,
  wallet: string,
  result: string | Obstacle,
  facts: Readonly<Record<string, string | number | boolean>> = {},
): Promise<void> {
  const ok = typeof result === 'string';
  const finding = ok ? result : result.problem;
  const mend = ok ? undefined : toRecordText(result.fix);
  await run.record({ event: 'check', code, ok, finding: toRecordText(finding), mend, facts: { wallet, ...facts } });
  run.people.say(`  ${wallet}: ${finding}`);
}

/** Returns the latest result with this code for a wallet, from any session. */
export function findWalletCheck(
  { events }: Pick<CeremonyContext, 'events'>,
  code: string,
  wallet: string,
): RecordLineByEventName<'check'> | undefined {
  return findRecordedChecks(events, code).findLast(({ facts }) => facts?.['wallet'] === wallet);
}

export const toObstacle = ({ message, hint }: QuorateError): Obstacle => ({
  problem: message,
  fix: hint ?? 'Fix this, and run quorate node recover again.',
});

/** Adapts a message to the record's schema, which can mistake a long path for a secret. */
export function toRecordText(text: string): string {
  const line = text.replaceAll(/[\p{Cc}\u2028\u2029]/gu, ' ').slice(0, MAX_FREE_TEXT_LENGTH);
  if (!mayContainSecret(line)) return line;
  const shortened = line.replaceAll(/\S{20,}/g, '(omitted)');
  return mayContainSecret(shortened) ? '(omitted)' : shortened;
}
