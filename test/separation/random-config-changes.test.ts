import { describe, expect, it } from 'vitest';
import { proveShareSeparation } from '../../src/separation/access-analysis/check-share-separation.ts';
import { BREAKING, type Change, HARMLESS_CHANGES } from './generated-changes.ts';
import { madeUpWorld, random } from './synthetic-cluster.ts';
import { addNoise } from './harmless-config.ts';
import { placesOf } from './seed.ts';

const COUNT = 1000;

/** What is said of a clean set-up of two clusters after one change, which the seed chooses with all else. */
function changed(
  changes: readonly Change[],
  seed: number,
): { readonly what: string; readonly found: readonly string[] } {
  const next = random(seed);
  const world = madeUpWorld(next, 2);
  if (next() < 0.2) addNoise(world, next);
  const places = placesOf(world);
  const [one, other] = next() < 0.5 ? places : places.reverse();
  const change = changes[seed % changes.length]!;
  change.make([one!, other!], 'mallory', next);
  const { breaches, doubts } = proveShareSeparation(
    world.topology,
    world.clusters.map((cluster) => cluster.export),
  );
  const reads = breaches.filter(({ code }) => code === 'read-threshold');
  return { what: `${change.what} (${seed})`, found: [...reads, ...doubts].map(({ what }) => what) };
}

const seeds = Array.from({ length: COUNT }, (_, index) => index);

describe(`${COUNT} clean set-ups`, () => {
  it('are broken by one change that lets somebody read two shares, each time', () => {
    const missed = seeds.map((seed) => changed(BREAKING, seed)).filter(({ found }) => found.length === 0);
    expect(missed).toEqual([]);
  }, 180_000);

  it('stay clean by one change that does not, each time', () => {
    const accused = seeds.map((seed) => changed(HARMLESS_CHANGES, seed)).filter(({ found }) => found.length > 0);
    expect(accused).toEqual([]);
  }, 180_000);
});
