import { QuorateError } from '../../core/errors.ts';
import { type Roster, countShares } from '../../ceremony-protocol/roster/schema.ts';
import { formatThresholdAndShareCount, hasSameThresholdAndShareCount, type SnapshotMetadata } from './inspect.ts';

/* Finds out which generation of shares belongs to a snapshot. A rotation replaces the shares, but not in old snapshots. */

type Keys = Pick<SnapshotMetadata, 'seal' | 'quorum'>;

const kindOfShares = ({ seal }: Keys): Roster['seal'] => (seal === 'shamir' ? 'shamir' : 'recovery');

export const rosterMatchesSnapshot = (roster: Roster, keys: Keys): boolean =>
  roster.seal === kindOfShares(keys) &&
  hasSameThresholdAndShareCount({ shares: countShares(roster), threshold: roster.threshold }, keys.quorum);

/** Evidence about a snapshot's shares, from the most to the least reliable. */
export interface SnapshotRosterHints {
  /** The roster or generation that the user specified. */
  readonly named?: Roster | undefined;
  readonly generation?: number | undefined;
  /** True if the snapshot has the same keys as the running cluster. */
  readonly hasCurrentKeys?: boolean | undefined;
  readonly fromManifest?: Roster | undefined;
  /** A roster that was probably out of date when the snapshot was saved. It is never assumed. */
  readonly doubted?: Roster | undefined;
  /** The roster that quorate.yaml names. */
  readonly current: Roster | undefined;
}

/**
 * Returns the roster of the snapshot's shares, or undefined if no roster is known.
 * @throws QuorateError `roster-invalid` unless exactly one generation matches.
 */
export function findSnapshotRoster(
  snapshot: Keys & Pick<SnapshotMetadata, 'taken'>,
  hints: SnapshotRosterHints,
): Roster | undefined {
  const { named, generation, hasCurrentKeys, fromManifest, doubted, current } = hints;
  if (named !== undefined) {
    if (rosterMatchesSnapshot(named, snapshot)) return named;
    throw createRosterMismatchError(snapshot, 'the specified roster does not match');
  }
  const saved = generation === undefined || generation === fromManifest?.generation ? fromManifest : undefined;
  if (current === undefined) return saved;
  const candidates = listGenerations(current, snapshot);
  const currentMatch = candidates.find((one) => one.generation === current.generation);
  if (generation === undefined && hasCurrentKeys === true && currentMatch !== undefined) return currentMatch;
  // For the same shares, prefer the current roster, which has more recent proofs.
  if (saved !== undefined)
    return currentMatch !== undefined && rostersHaveCommonShare(saved, current) ? currentMatch : saved;
  if (generation !== undefined) {
    const chosen = candidates.find((one) => one.generation === generation);
    if (chosen !== undefined) return chosen;
    throw createRosterMismatchError(
      snapshot,
      `the roster has no share generation ${generation} with that threshold and count`,
    );
  }
  const plausible = candidates.filter((one) => doubted === undefined || !rostersHaveCommonShare(one, doubted));
  const [newest] = plausible;
  if (newest === undefined && candidates.length > 0) {
    throw new QuorateError(
      'roster-invalid',
      "the roster may be out of date: the cluster's keys changed before the snapshot was saved",
      {
        hint: `Pass the roster of the last rotation before the snapshot with --roster FILE. If the shares were not rotated, add --generation ${candidates[0]?.generation ?? 0}.`,
      },
    );
  }
  if (newest === undefined)
    throw createRosterMismatchError(
      snapshot,
      'no share generation in the roster matches that share type, threshold and count',
    );
  if (plausible.length === 1 || (newest === currentMatch && wasProvedBefore(current, snapshot.taken))) return newest;
  const generations = plausible.map((one) => one.generation).join(', ');
  throw new QuorateError(
    'roster-invalid',
    `the snapshot matches several share generations in the roster: ${generations}`,
    {
      hint: `Pass the share generation that was in use on ${snapshot.taken.slice(0, 10)} with --generation N. quorate ceremony records lists the rotations.`,
    },
  );
}

/** Lists the generations that match the snapshot's share count, newest first. */
function listGenerations(current: Roster, keys: Keys): readonly Roster[] {
  // A seal migration changes the kind of the shares, but not their generation.
  const currentGeneration = { ...current, seal: kindOfShares(keys) };
  const earlier = [...new Set((current.previous ?? []).map(({ generation }) => generation))].toSorted((a, b) => b - a);
  const rebuilt = earlier.flatMap((generation) => rebuildGeneration(currentGeneration, generation, keys) ?? []);
  const complete = rebuilt.filter(({ unlisted }) => unlisted === 0);
  const exact = [...(rosterMatchesSnapshot(currentGeneration, keys) ? [currentGeneration] : []), ...complete];
  // Shares whose holders never enrolled are missing from the roster's history.
  return exact.length > 0 ? exact : rebuilt;
}

function rebuildGeneration(current: Roster, generation: number, { quorum }: Keys): Roster | undefined {
  const previous = current.previous ?? [];
  const entries = previous.filter((one) => one.generation === generation);
  if (entries.length > quorum.shares || entries.length < quorum.threshold) return undefined;
  return {
    ...current,
    generation,
    threshold: quorum.threshold,
    shares: entries.map(({ holder, x, fingerprint }) => {
      const ssh = current.shares.find((one) => one.holder === holder)?.ssh;
      return { holder, x, fingerprint, ssh, status: 'claimed' };
    }),
    unlisted: quorum.shares - entries.length,
    previous: previous.filter((one) => one.generation < generation),
  };
}

export const rostersHaveCommonShare = (one: Roster, other: Roster): boolean =>
  one.shares.some(({ fingerprint }) => other.shares.some((entry) => entry.fingerprint.sha256 === fingerprint.sha256));

/** A rotation proves its new shares shortly before they take effect, and takes a snapshot in between. */
const ROTATION_MARGIN_MS = 24 * 3_600_000;

const wasProvedBefore = ({ shares }: Roster, taken: string): boolean =>
  shares.some((one) => Date.parse(one['proved-at'] ?? '') + ROTATION_MARGIN_MS < Date.parse(taken));

function createRosterMismatchError(keys: Keys, mismatch: string): QuorateError {
  const kind = keys.seal === 'shamir' ? 'unseal' : 'recovery';
  return new QuorateError(
    'roster-invalid',
    `the snapshot has ${formatThresholdAndShareCount(keys.quorum)} ${kind} shares, but ${mismatch}`,
    {
      hint: 'Check that the snapshot is from this cluster, and pass the roster from the time of the snapshot with --roster FILE.',
    },
  );
}
