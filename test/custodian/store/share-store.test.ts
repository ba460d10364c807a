import { readFile, stat, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { selectStoredShare } from '../../../src/custodian/store/choose-share.ts';
import { resolveCustodianHome } from '../../../src/custodian/store/home-folder.ts';
import { buildShareInventory } from '../../../src/custodian/store/share-state.ts';
import {
  findCustodianShare,
  markStoredSharesListedInRoster,
  saveLastCeremonyRoster,
  readCustodianShareStore,
  saveCustodianShare,
  type StoredCustodianShare,
} from '../../../src/custodian/store/share-store.ts';
import { createRosterForNewShares } from '../../../src/ceremony-protocol/roster/roster.ts';
import type { Roster, RosterEntry } from '../../../src/ceremony-protocol/roster/schema.ts';
import { temporaryFolder } from '../../support/cluster.ts';

const CLUSTER = 'prod-eu/team/a';
const HOLDER = 'Alice Example';
let home: string;

beforeEach(async () => {
  home = join(await temporaryFolder(), 'custodian');
  vi.useFakeTimers({ toFake: ['Date'], now: Date.parse('2027-01-01T00:00:00Z') });
});

afterEach(() => {
  vi.useRealTimers();
});

function passDay(): string {
  vi.setSystemTime(Date.now() + 86_400_000);
  return new Date().toISOString();
}

const fingerprintOf = (x: string, salt = x) => ({ salt: salt.repeat(16), sha256: `${salt}${x}`.repeat(16) });

function save(generation: number, x: string, more: Partial<StoredCustodianShare> = {}): Promise<StoredCustodianShare> {
  passDay();
  const share = { cluster: CLUSTER, generation, holder: HOLDER, x, fingerprint: fingerprintOf(x), ...more };
  return saveCustodianShare(home, share, Buffer.from(`message ${x}`));
}

const entry = (x: string): RosterEntry => ({
  'holder': HOLDER,
  x,
  'fingerprint': fingerprintOf(x),
  'status': 'proved',
  'proved-at': passDay(),
});
const initialise = (x: string): Roster => ({
  cluster: CLUSTER,
  generation: 1,
  threshold: 1,
  seal: 'shamir',
  shares: [entry(x)],
});
const rotate = (roster: Roster, x: string): Roster => createRosterForNewShares(roster, [entry(x)], { threshold: 1 });
const states = async (...reviewed: Roster[]): Promise<string[]> =>
  (await buildShareInventory(home, reviewed)).shares.map(({ state }) => state);

it.each([
  [{ QUORATE_CUSTODIAN_HOME: '/a', XDG_DATA_HOME: '/b' }, '/a'],
  [{ XDG_DATA_HOME: '/b', HOME: '/c' }, '/b/quorate/custodian'],
  [{ QUORATE_CUSTODIAN_HOME: '', XDG_DATA_HOME: 'relative', HOME: '/c' }, '/c/.local/share/quorate/custodian'],
])('finds the home in %j', (env, folder) => {
  expect(resolveCustodianHome(env)).toBe(folder);
});

describe('saving', () => {
  it('is private and idempotent', async () => {
    const { file } = await save(1, '01');
    const before = await readCustodianShareStore(home);
    await save(1, '01');
    expect(await readCustodianShareStore(home)).toEqual(before);
    const modes = await Promise.all([home, dirname(file), file].map(async (path) => (await stat(path)).mode & 0o777));
    expect(modes).toEqual([0o700, 0o700, 0o600]);
  });

  it('keeps two shares of one generation', async () => {
    const [first] = [await save(1, '01'), await save(1, '02')];
    const found = await findCustodianShare(home, initialise('01'), HOLDER);
    expect(found?.file).toBe(first.file);
    expect(await readFile(first.file, 'utf8')).toBe('message 01');
    expect(await findCustodianShare(home, initialise('03'), HOLDER)).toBeUndefined();
    expect(await findCustodianShare(home, initialise('01'), 'Bo Example')).toBeUndefined();
  });

  it('finds a share by each of its proofs', async () => {
    await save(1, '01');
    await save(1, '01', { fingerprint: fingerprintOf('01', 'aa') });
    expect(await states(initialise('01'))).toEqual(['live']);
  });

  it('reports a damaged message, and repairs it', async () => {
    const { file } = await save(1, '01');
    await writeFile(file, 'message');
    expect(await readCustodianShareStore(home)).toEqual({ entries: [], damaged: [file] });
    await save(1, '01');
    expect(await states(initialise('01'))).toEqual(['live']);
  });
});

describe('states', () => {
  it('follow a rotation that needs two attempts', async () => {
    await save(1, '01');
    const first = initialise('01');
    await save(2, '02');
    await save(2, '03');
    expect(await states(first)).toEqual(['live', 'pending', 'pending']);
    const second = rotate(first, '03');
    expect(await states(second)).toEqual(['old', 'void', 'live']);
    await saveLastCeremonyRoster(home, second);
    expect(await states(first)).toEqual(['old', 'void', 'live']);
    expect(await states()).toEqual(['old', 'void', 'live']);
    expect(await states(rotate(second, '04'))).toEqual(['old', 'void', 'old']);
  });

  it('are unknown without a roster, and with another salt', async () => {
    await save(1, '01', { fingerprint: fingerprintOf('01', 'aa') });
    expect(await states()).toEqual(['unknown']);
    expect(await states(initialise('01'))).toEqual(['unknown']);
  });

  it('never call the share of an earlier cluster with this name void', async () => {
    await save(1, '01');
    const earlier = initialise('01');
    await saveLastCeremonyRoster(home, earlier);
    await save(2, '02');
    await save(1, '03');
    const later = initialise('03');
    expect(await states(later)).toEqual(['old', 'unknown', 'live']);
    await saveLastCeremonyRoster(home, later);
    expect(await states(earlier)).toEqual(['unknown', 'unknown', 'unknown']);
  });

  it('never call the share of a later cluster with this name void', async () => {
    await save(1, '01');
    const stale = rotate(initialise('01'), '02');
    await save(2, '03');
    expect(await states(stale)).toEqual(['old', 'unknown']);
  });

  it('are unknown when a restored snapshot contradicts the reviewed roster', async () => {
    await save(1, '01');
    const first = initialise('01');
    const second = rotate(first, '02');
    passDay();
    await saveLastCeremonyRoster(home, first);
    expect(await states(second)).toEqual(['unknown']);
  });

  it('do not call a share old that a newer roster lists', async () => {
    const first = initialise('01');
    await save(2, '02');
    await markStoredSharesListedInRoster(home, rotate(first, '02'));
    expect(await states(first)).toEqual(['unknown']);
  });
});

describe('choosing', () => {
  it('takes the live share, or that of a generation, and never a void one', async () => {
    await save(1, '01');
    const first = initialise('01');
    await save(2, '03');
    await save(2, '02');
    const pending = await buildShareInventory(home, [first]);
    expect(() => selectStoredShare(pending, { generation: 2 })).toThrow('2 different stored shares');
    const inventory = await buildShareInventory(home, [rotate(first, '03')]);
    expect([{}, { generation: 1 }, { generation: 2 }].map((one) => selectStoredShare(inventory, one).x)).toEqual([
      '03',
      '01',
      '03',
    ]);
  });

  it('does not guess', async () => {
    await save(1, '01');
    const inventory = await buildShareInventory(home, []);
    expect(() => selectStoredShare(inventory, {})).toThrow('known to be the current one');
    expect(selectStoredShare(inventory, { id: inventory.shares[0]?.id }).x).toBe('01');
    await save(1, '02', { cluster: 'staging' });
    const both = await buildShareInventory(home, [initialise('01')]);
    expect(() => selectStoredShare(both, {})).toThrow('several clusters');
    expect(selectStoredShare(both, { cluster: CLUSTER }).x).toBe('01');
  });
});
