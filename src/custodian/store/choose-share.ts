import { QuorateError } from '../../core/errors.ts';
import type { StoredShareWithState, ShareInventory } from './share-state.ts';
import { matchesRosterEntry } from './share-store.ts';

export interface StoredShareSelector {
  readonly cluster?: string | undefined;
  /** If neither `generation` nor `id` is set, the live share is selected. */
  readonly generation?: number | undefined;
  readonly id?: string | undefined;
}

const LIST_HINT = '`quorate custodian shares` lists your shares and their IDs.';

/**
 * Selects exactly one stored share.
 * @throws QuorateError `share-not-stored`; `usage` if several different shares match.
 */
export function selectStoredShare(
  { shares, damaged }: ShareInventory,
  { cluster, generation, id }: StoredShareSelector,
): StoredShareWithState {
  const clusterShares = shares.filter((one) => (cluster ?? one.cluster) === one.cluster && (id ?? one.id) === one.id);
  const clusters = [...new Set(clusterShares.map((one) => one.cluster))];
  if (clusters.length > 1) {
    throw new QuorateError('usage', `you have shares of several clusters: ${clusters.join(', ')}`, {
      hint: 'Name one with --cluster.',
    });
  }
  const matches = clusterShares.filter((one) => {
    if (generation === undefined) return id !== undefined || one.state === 'live';
    return one.generation === generation && (id !== undefined || one.state !== 'void');
  });
  // The same share may be stored twice, after a restore from paper: the later copy is encrypted to the later key.
  const latest = matches.at(-1);
  if (latest === undefined) throw createNotStoredError(clusterShares, generation, damaged);
  const fingerprints = latest.fingerprints.map((fingerprint) => ({ fingerprint }));
  if (matches.every((one) => matchesRosterEntry(one, fingerprints))) return latest;
  throw new QuorateError('usage', `${matches.length} different stored shares of ${latest.cluster} match`, {
    hint: `Name one with --id. ${LIST_HINT}`,
  });
}

function createNotStoredError(
  clusterShares: readonly StoredShareWithState[],
  generation: number | undefined,
  damaged: readonly string[],
): QuorateError {
  const corruptionNotice = damaged.length === 0 ? '' : ` Corrupt files were ignored: ${damaged.join(', ')}.`;
  const createError = (message: string, hint: string): QuorateError =>
    new QuorateError('share-not-stored', message, { hint: `${hint}${corruptionNotice}` });
  const addHint = 'Add your share with `quorate custodian add-share FILE`.';
  const latest = clusterShares.at(-1);
  if (latest === undefined) return createError('no such share is stored on this machine', `${LIST_HINT} ${addHint}`);
  if (generation !== undefined) {
    return createError(
      `no usable share of generation ${generation} of ${latest.cluster} is stored on this machine`,
      `${LIST_HINT} ${addHint}`,
    );
  }
  const cause = latest.reason === undefined ? `is ${latest.state}.` : `has an unknown state: ${latest.reason}`;
  return createError(
    `none of your stored shares of ${latest.cluster} is known to be the current one`,
    `The latest share, of generation ${latest.generation}, ${cause} To use it anyway, give --id ${latest.id}.`,
  );
}
