import type { KeyRotationKind } from '../../../ceremony-protocol/operations/rotation-api.ts';
import { findRosterEntryByCustodian } from '../../../ceremony-protocol/roster/roster.ts';
import { isQuorateError } from '../../../core/errors.ts';
import { buildDrilledShareEvent } from '../../../record/drill-results.ts';
import { type CeremonyContext, overrideCeremonyContext } from '../../engine/ceremony-kind.ts';
import { InMemoryShares } from '../../quorum/in-memory-shares.ts';
import { getCurrentShareSet, type ShareSet, withSharePrompts } from '../../quorum/share-set.ts';
import { runShareDrill } from '../../rotation/test-shares-with-trial-rekey.ts';
import { FATAL_ERROR_CODES, nameShareHolder, promptForShare, type SubmittedShare } from '../../shares/share-prompt.ts';

const UNIDENTIFIED = 'an unidentified custodian';

interface Drill {
  readonly purpose: KeyRotationKind;
  /** The cluster's number of shares, and its threshold. */
  readonly shares: number;
  readonly threshold: number;
}

/**
 * Tests a threshold of shares, then each further share that is offered, and records a result for each. A server takes
 * exactly a threshold, so a further share gets its own round together with shares of the first round: only that share
 * can make the round fail. Remote custodians have one round, because their shares are not on this machine.
 */
export async function testEveryShare(run: CeremonyContext, drill: Drill): Promise<void> {
  const set = getCurrentShareSet(run, 'the shares');
  const held = new InMemoryShares();
  try {
    const { givers } = await runShareDrill(run, drill.purpose, set, {
      onAccepted: ({ share, admission }) =>
        held.list.push({ share: { ...share, bytes: share.bytes.clone() }, admission }),
    });
    for (const holder of givers) await recordResult(run, holder, true);
    // The list also holds the shares of sets that were rejected or abandoned before the valid one.
    const valid = givers.flatMap((name) => held.list.findLast((one) => nameShareHolder(one) === name) ?? []);
    if (valid.length < drill.threshold) return;
    const tested = [...valid];
    const total = set.roster?.shares.length ?? drill.shares;
    for (let turn = 0; turn < total && tested.length < total; turn += 1) {
      const further = await promptForFurtherShare(run, set, drill, tested);
      if (further === null) return;
      if (further === 'invalid') continue;
      held.list.push(further);
      tested.push(further);
      await testFurtherShare(run, set, drill, further, valid);
    }
  } finally {
    held.wipe();
  }
}

async function promptForFurtherShare(
  run: CeremonyContext,
  set: ShareSet,
  { shares, threshold }: Drill,
  tested: readonly SubmittedShare[],
): Promise<SubmittedShare | 'invalid' | null> {
  const question = {
    needed: threshold,
    given: tested.length,
    shares,
    present: tested.map(nameShareHolder),
    peers: [],
    isOptional: true,
    single: false,
    taken: new Set(tested.map(({ share }) => share.x)),
  };
  try {
    return await promptForShare(withSharePrompts(run, set), question, { unlistedShare: false, roster: set.roster });
  } catch (error) {
    // A share from the command line is not asked for again. One bad file must not discard the other results.
    if (!isQuorateError(error) || FATAL_ERROR_CODES.has(error.code)) throw error;
    run.people.say(`  refused: ${error.message}`);
    if (error.code !== 'share-duplicate') await run.record(buildDrilledShareEvent({ holder: UNIDENTIFIED }, false));
    return 'invalid';
  }
}

async function testFurtherShare(
  run: CeremonyContext,
  set: ShareSet,
  { purpose }: Drill,
  further: SubmittedShare,
  valid: readonly SubmittedShare[],
): Promise<void> {
  const holder = nameShareHolder(further);
  // The caller wipes these shares.
  const round = new InMemoryShares();
  round.list.push(further, ...valid.slice(1));
  const quiet = overrideCeremonyContext(round.replay(run), { people: { say: () => undefined } });
  const { opens, givers } = await run.people.progress(`testing the share of ${holder}`, () =>
    runShareDrill(quiet, purpose, set, { refusalIsAnswer: true }),
  );
  // Another client may have completed the round with its own shares.
  if (opens && !givers.includes(holder)) return;
  await recordResult(run, holder, opens);
  run.people.say(`  ${opens ? 'accepted' : 'REJECTED'} from ${holder} (share ${further.share.x})`);
}

function recordResult(run: CeremonyContext, holder: string, ok: boolean): Promise<void> {
  const fingerprint = findRosterEntryByCustodian(run.roster, holder)?.fingerprint.sha256;
  return run.record(buildDrilledShareEvent({ holder, fingerprint }, ok));
}
