import type { SubmittedShare } from '../shares/share-prompt.ts';
import { type CeremonyContext, overrideCeremonyContext, type CeremonyStep } from '../engine/ceremony-kind.ts';
import { encodeShareAsHex } from '../../ceremony-protocol/shares/share.ts';
import { collectSharesLocally } from './collect-shares-locally.ts';
import { throwTooFewShares } from './share-collection-options.ts';
import type { ShareSet } from './share-set.ts';

/** Shares that are entered once and sent to several servers in turn. They are kept only in memory. */
export class InMemoryShares {
  /** Passed to `unsealPeers`, which adds the shares that it prompts for and removes a set that a peer rejects. */
  readonly list: SubmittedShare[] = [];

  /**
   * Prompts for a threshold of shares, unless they are already held.
   * @throws QuorateError `ceremony-interrupted`.
   */
  async collect(run: CeremonyContext, set: ShareSet, threshold: number): Promise<void> {
    if (this.list.length >= threshold) return;
    this.wipe();
    await collectSharesLocally(run, set, threshold, (submitted) => this.list.push(submitted));
    if (this.list.length < threshold)
      throwTooFewShares(set, `${threshold - this.list.length} more`, 'none was entered');
  }

  /** Returns a context that answers share prompts from this list instead of asking the custodians. */
  replay(run: CeremonyContext): CeremonyContext {
    const nextShare: CeremonyContext['people']['nextShare'] = ({ given }) => {
      const next = this.list[given];
      return Promise.resolve(next === undefined ? null : { text: encodeShareAsHex(next.share) });
    };
    return overrideCeremonyContext(run, { people: { nextShare } });
  }

  wipe(): void {
    for (const { share } of this.list.splice(0)) share.bytes.wipe();
  }

  /** Wraps `steps` so that the shares are wiped when a step fails, and after the last step. */
  during(steps: readonly CeremonyStep[]): readonly CeremonyStep[] {
    return steps.map((step, index) => ({
      ...step,
      guard: async (run, work) => {
        let isNeeded = false;
        try {
          await (step.guard?.(run, work) ?? work());
          isNeeded = index < steps.length - 1;
        } finally {
          if (!isNeeded) this.wipe();
        }
      },
    }));
  }
}
