import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { readWatchState, writeWatchState } from '../../../src/watch/follow/state-file.ts';
import { temporaryFolder } from '../../support/cluster.ts';

describe('the state file', () => {
  it('keeps the last state that a restart can read', async () => {
    const file = join(await temporaryFolder(), 'state.json');
    const state = { logs: { 'audit.log': { places: [], newest: 1 } }, alerts: [], rules: {} };
    expect(await writeWatchState(file, state)).toBe(true);
    expect(await writeWatchState(file, { ...state, rules: { pending: 'é'.repeat(128 << 20) } })).toBe(false);
    expect(await readWatchState(file)).toEqual({ version: 1, ...state });
  });
});
