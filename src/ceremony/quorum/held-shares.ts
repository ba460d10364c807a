import type { Given } from '../asking.ts';
import { type Run, runWith, type Step } from '../kind.ts';
import { shareText } from '../share.ts';
import { collectAtHand } from './at-hand.ts';
import { refuseTooFew } from './collecting.ts';
import type { ShareSet } from './share-set.ts';

/** Shares that are entered once and sent to several servers in turn. They live in memory only. */
export class HeldShares {
  /** For `unsealPeers`, which adds the shares that it asks for, and removes a set that a peer refuses. */
  readonly list: Given[] = [];

  /** Asks for a threshold of shares, unless they are held already. @throws QuorateError `ceremony-interrupted`. */
  async collect(run: Run, set: ShareSet, threshold: number): Promise<void> {
    if (this.list.length >= threshold) return;
    this.wipe();
    await collectAtHand(run, set, threshold, (given) => this.list.push(given));
    if (this.list.length < threshold) refuseTooFew(set, `${threshold - this.list.length} more`, 'none was entered');
  }

  /** Returns a run that answers requests for shares from this list, in place of the custodians. */
  replay(run: Run): Run {
    const nextShare: Run['people']['nextShare'] = ({ given }) => {
      const next = this.list[given];
      return Promise.resolve(next === undefined ? null : { text: shareText(next.share) });
    };
    return runWith(run, { people: { nextShare } });
  }

  wipe(): void {
    for (const { share } of this.list.splice(0)) share.bytes.wipe();
  }

  /** Returns `steps`, changed so that the shares are wiped when one of them fails, and after the last one. */
  during(steps: readonly Step[]): readonly Step[] {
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
