import { expect, it } from 'vitest';
import { sample } from '../sample.ts';
import { SERVER } from '../support/server.ts';
import { cellsOf } from './cells.ts';
import { cellJobs, playAll, tearJobs } from './play.ts';
import { failed, lineOf } from './report.ts';

/** The seed decides which calls are struck: change it, and others are. `npm run faults` plays the rest, and longer. */
const SEED = 'short';

/*
 * What is broken on the wire, in quorate, or in who leads, strikes every call of the ceremonies in unit tests
 * (test/ceremony), and quorums freeze in test/ceremony/kinds/rotate-root-key. What is left for real servers: one dies with
 * all that only it knew, and a rotation is torn in each of the ways that take another repair.
 */
const killed = cellsOf('init/leader killed,unseal/leader killed,rotate-root-key/leader killed');
const torn = tearJobs(1).filter(
  ({ torn: writes = 0, peers, size }) => peers === 3 || ([3, 4].includes(writes) && size?.threshold !== 3),
);
const jobs = sample(`faults on ${SERVER}`, [...cellJobs(killed, 1), ...torn]);

it('strikes ceremonies with faults, and leaves no cluster lost or unknown', async () => {
  // One cluster of three peers, and one of a single one.
  const played = await playAll(jobs, { seed: SEED, lanes: 2, tell: () => undefined });
  expect(played).toHaveLength(jobs.length);
  expect(played.filter(({ request }) => request === undefined).map(lineOf), 'trials without a fault').toEqual([]);
  const bad = failed(played);
  expect(bad.length, bad.map((one) => `${lineOf(one)}\n${one.detail ?? ''}`).join('\n\n')).toBe(0);
}, 1_200_000);
