import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, it, expect } from 'vitest';
import { rosterOf } from '../../support/desk.ts';
import type { Roster } from '../../../src/ceremony-protocol/roster/schema.ts';
import { parseRemoteScript } from '../../../src/ceremony-protocol/scripts/remote-scripts.ts';
import { adoptFinalRoster } from '../../../src/custodian/joining/adopt-final-roster.ts';
import {
  saveCustodianShare,
  saveLastCeremonyRoster,
  readLastCeremonyRoster,
} from '../../../src/custodian/store/share-store.ts';
import { NEW_CUSTODIANS, KEYS, type ScriptName, renderScript, SCRIPT_FIELDS } from '../decision/cases.ts';

const hexShares = (byte: string): string[] => ['01', '02', '03'].map((x) => byte.repeat(32) + x);

function createRoster(generation: number): Roster {
  const roster = rosterOf(hexShares(`a${generation}`), { cluster: 'prod', threshold: 2, generation });
  return {
    ...roster,
    shares: NEW_CUSTODIANS.map((holder, index) => ({ ...roster.shares[index]!, holder, pgp: KEYS[holder] })),
  };
}

const ROSTERS = [1, 2, 3].map(createRoster);
const rosterOfGeneration = (generation: number): Roster => ROSTERS[generation - 1]!;

let home: string;

/** Alice holds the shares of generations 1 to 3, and last saw generation 2 take effect. */
beforeEach(async () => {
  home = await mkdtemp(join(tmpdir(), 'quorate-adopt-'));
  for (const generation of [1, 2, 3]) {
    const { holder, x, fingerprint } = rosterOfGeneration(generation).shares[0]!;
    const share = { cluster: 'prod', generation, holder, ceremony: `issued-${generation}`, x, fingerprint };
    await saveCustodianShare(home, share, Buffer.from(`message ${generation}`));
  }
  await saveLastCeremonyRoster(home, rosterOfGeneration(2));
  return () => rm(home, { recursive: true });
});

const withAdministratorKey = (roster: Roster): Roster => ({
  ...roster,
  shares: roster.shares.with(1, { ...roster.shares[1]!, pgp: KEYS.Erin }),
});

it.each<[string, ScriptName, Roster, { ceremony?: string; wasSeenRunning?: boolean }, number]>([
  ['a rotation', 'rotation', rosterOfGeneration(3), {}, 3],
  [
    'a rotation that ended while the laptop was closed',
    'rotation',
    rosterOfGeneration(3),
    { wasSeenRunning: false },
    3,
  ],
  ['a restore that the custodian followed', 'restore', rosterOfGeneration(1), {}, 1],
  ['an initialisation that the custodian followed', 'init', rosterOfGeneration(1), {}, 1],
  ['an earlier rotation', 'rotation', rosterOfGeneration(1), {}, 2],
  ['an earlier initialisation', 'init', rosterOfGeneration(1), { wasSeenRunning: false }, 2],
  ['an earlier restore', 'restore', rosterOfGeneration(1), { wasSeenRunning: false }, 2],
  ['a drill', 'drill', rosterOfGeneration(3), {}, 2],
  ['a rotation with a key that is not in its script', 'rotation', withAdministratorKey(rosterOfGeneration(3)), {}, 2],
  ['a rotation with another threshold', 'rotation', { ...rosterOfGeneration(3), threshold: 3 }, {}, 2],
  ["a rotation with another ceremony's share", 'rotation', rosterOfGeneration(3), { ceremony: 'another' }, 2],
  ['a restore of another cluster', 'restore', { ...rosterOfGeneration(1), cluster: 'staging' }, {}, 2],
])('saves the right roster after %s', async (_, name, roster, changes, generation) => {
  const script = parseRemoteScript(renderScript(SCRIPT_FIELDS[name]));
  const isSaved = await adoptFinalRoster(
    { home, name: 'Alice' },
    { ceremony: `issued-${roster.generation}`, script, roster, wasSeenRunning: true, ...changes },
  );
  expect([isSaved, (await readLastCeremonyRoster(home, 'prod'))?.roster.generation]).toEqual([
    generation !== 2,
    generation,
  ]);
});
