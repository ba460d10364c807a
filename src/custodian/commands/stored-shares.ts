import { selectStoredShare } from '../store/choose-share.ts';
import { resolveCustodianHome } from '../store/home-folder.ts';
import { type StoredShareWithState, type ShareInventory, buildShareInventory } from '../store/share-state.ts';
import {
  markStoredSharesListedInRoster,
  readLastCeremonyRoster,
  readCustodianShareStore,
  saveCustodianShare,
  type StoredCustodianShare,
} from '../store/share-store.ts';
import { identifyShare } from '../../ceremony-protocol/roster/roster.ts';
import type { Roster } from '../../ceremony-protocol/roster/schema.ts';
import type { Share } from '../../ceremony-protocol/shares/share.ts';
import type { OptionValues } from '../../cli/command.ts';
import type { CommandContext } from '../../cli/command-context.ts';
import { QuorateError } from '../../core/errors.ts';
import { loadRosters } from '../../ceremony-protocol/cli/resolve-cluster-or-namespace.ts';

export const shareSelectionOptions = {
  cluster: { value: 'NAME', description: 'the cluster, or CLUSTER/NAMESPACE, if you have shares of several' },
  generation: {
    value: 'N',
    description:
      'use your share from this generation of shares (each key rotation starts one) instead of the current share',
  },
  id: { value: 'ID', description: 'the share with this ID in `quorate custodian shares`' },
} as const;

export const SHARE_STATE_LABELS = {
  live: 'live',
  old: 'old',
  pending: 'not in effect yet',
  void: 'void',
  unknown: 'unknown',
} as const;

export const describeStoredShare = ({
  holder,
  cluster,
  generation,
}: Pick<StoredCustodianShare, 'holder' | 'cluster' | 'generation'>): string =>
  `${holder}'s share of ${cluster}, generation ${generation}`;

export function parseShareGenerationOption(text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  if (/^[1-9]\d{0,5}$/.test(text)) return Number(text);
  throw new QuorateError('usage', '--generation takes a positive whole number');
}

/** Loads all rosters in quorate.yaml. No cluster has the empty name, so all are returned in `otherRosters`. */
export const loadReviewedRosters = async (context: CommandContext): Promise<readonly Roster[]> =>
  (await loadRosters(context, '')).otherRosters;

export async function loadShareInventory(context: CommandContext): Promise<ShareInventory> {
  return buildShareInventory(resolveCustodianHome(context.env), await loadReviewedRosters(context));
}

/** Returns the rosters that quorate.yaml names, and those of the last ceremonies that this custodian joined. */
export async function loadKnownRosters(context: CommandContext): Promise<readonly Roster[]> {
  const home = resolveCustodianHome(context.env);
  const clusters = new Set((await readCustodianShareStore(home)).entries.map(({ cluster }) => cluster));
  const savedRosters = await Promise.all([...clusters].map((cluster) => readLastCeremonyRoster(home, cluster)));
  return [...(await loadReviewedRosters(context)), ...savedRosters.flatMap((saved) => saved?.roster ?? [])];
}

/**
 * Selects the stored share that the options specify, and prints its description.
 * @throws QuorateError as `selectStoredShare`.
 */
export async function pickStoredShare(
  context: CommandContext,
  values: OptionValues<typeof shareSelectionOptions>,
): Promise<StoredShareWithState> {
  const generation = parseShareGenerationOption(values.generation);
  const inventory = await loadShareInventory(context);
  const share = selectStoredShare(inventory, { ...values, generation });
  context.output.say(`Using ${describeStoredShare(share)} (${SHARE_STATE_LABELS[share.state]}).`);
  const newer = inventory.shares.findLast(({ cluster, state }) => cluster === share.cluster && state === 'pending');
  if (share.state === 'live' && newer !== undefined) {
    context.output.warn(
      `You also have a newer share, of generation ${newer.generation}. If its key rotation has completed, pull the current custodian roster, or give --id ${newer.id}.`,
    );
  }
  return share;
}

export interface RosterShareMatch {
  readonly roster: Roster;
  readonly facts: Omit<StoredCustodianShare, 'file'>;
}

/** Finds a share in any generation of these rosters. */
export function findShareInRosters(rosters: readonly Roster[], share: Share): RosterShareMatch | undefined {
  for (const roster of rosters) {
    const match = identifyShare(roster, share);
    if (match.kind === 'unknown') continue;
    const { holder, x, fingerprint } = match.entry;
    const { generation } = match.kind === 'old' ? match.entry : roster;
    return { roster, facts: { cluster: roster.cluster, generation, holder, x, fingerprint } };
  }
  return undefined;
}

export async function saveShareListedInRoster(
  home: string,
  rosterMatch: RosterShareMatch,
  message: Uint8Array,
): Promise<StoredCustodianShare> {
  const stored = await saveCustodianShare(home, rosterMatch.facts, message);
  await markStoredSharesListedInRoster(home, rosterMatch.roster);
  return stored;
}
