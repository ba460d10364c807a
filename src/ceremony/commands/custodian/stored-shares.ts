import { chooseShare } from '../../custodian/choose-share.ts';
import { custodianHome } from '../../custodian/home.ts';
import { type EvaluatedShare, type Inventory, takeInventory } from '../../custodian/share-state.ts';
import {
  markListedShares,
  readMarkedRoster,
  readStore,
  saveShare,
  type StoredShare,
} from '../../custodian/share-store.ts';
import { identifyShare } from '../../roster/roster.ts';
import type { Roster } from '../../roster/schema.ts';
import type { Share } from '../../share.ts';
import type { OptionValues } from '../../../cli/command.ts';
import type { Context } from '../../../cli/context.ts';
import { QuorateError } from '../../../core/errors.ts';
import { loadRosters } from '../ceremony/place.ts';

export const choiceOptions = {
  cluster: { value: 'NAME', description: 'the cluster, or CLUSTER/NAMESPACE, if you have shares of several' },
  generation: { value: 'N', description: 'use the share of this generation instead of the live one' },
  id: { value: 'ID', description: 'the share with this ID in `quorate custodian shares`' },
} as const;

export const STATE_LABELS = {
  live: 'live',
  old: 'old',
  pending: 'not in effect yet',
  void: 'void',
  unknown: 'unknown',
} as const;

export const describeShare = ({
  holder,
  cluster,
  generation,
}: Pick<StoredShare, 'holder' | 'cluster' | 'generation'>): string =>
  `${holder}'s share of ${cluster}, generation ${generation}`;

export function parseGeneration(text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  if (/^[1-9]\d{0,5}$/.test(text)) return Number(text);
  throw new QuorateError('usage', '--generation takes a positive whole number');
}

/** No cluster has the empty name, so all rosters count as those of others. */
const loadReviewedRosters = async (context: Context): Promise<readonly Roster[]> =>
  (await loadRosters(context, '')).otherRosters;

export async function loadInventory(context: Context): Promise<Inventory> {
  return takeInventory(custodianHome(context.env), await loadReviewedRosters(context));
}

/** Returns the rosters that quorate.yaml names, and those of the last ceremonies that this custodian joined. */
export async function loadKnownRosters(context: Context): Promise<readonly Roster[]> {
  const home = custodianHome(context.env);
  const clusters = new Set((await readStore(home)).entries.map(({ cluster }) => cluster));
  const marks = await Promise.all([...clusters].map((cluster) => readMarkedRoster(home, cluster)));
  return [...(await loadReviewedRosters(context)), ...marks.flatMap((mark) => mark?.roster ?? [])];
}

/** Picks the share that the options mean, and says which it is. @throws QuorateError as `chooseShare`. */
export async function pickStoredShare(
  context: Context,
  values: OptionValues<typeof choiceOptions>,
): Promise<EvaluatedShare> {
  const generation = parseGeneration(values.generation);
  const inventory = await loadInventory(context);
  const share = chooseShare(inventory, { ...values, generation });
  context.output.say(`Using ${describeShare(share)} (${STATE_LABELS[share.state]}).`);
  const newer = inventory.shares.findLast(({ cluster, state }) => cluster === share.cluster && state === 'pending');
  if (share.state === 'live' && newer !== undefined) {
    context.output.warn(
      `You also have a share of generation ${newer.generation}. If its rotation has completed, pull the roster, or give --id ${newer.id}.`,
    );
  }
  return share;
}

export interface ListedShare {
  readonly roster: Roster;
  readonly facts: Omit<StoredShare, 'file'>;
}

/** Finds a share in any generation of these rosters. */
export function findInRosters(rosters: readonly Roster[], share: Share): ListedShare | undefined {
  for (const roster of rosters) {
    const found = identifyShare(roster, share);
    if (found.kind === 'unknown') continue;
    const { holder, x, fingerprint } = found.entry;
    const { generation } = found.kind === 'old' ? found.entry : roster;
    return { roster, facts: { cluster: roster.cluster, generation, holder, x, fingerprint } };
  }
  return undefined;
}

export async function saveListedShare(home: string, listed: ListedShare, message: Uint8Array): Promise<StoredShare> {
  const stored = await saveShare(home, listed.facts, message);
  await markListedShares(home, listed.roster);
  return stored;
}
