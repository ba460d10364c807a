import { beforeEach, expect, it } from 'vitest';
import type { Roster } from '../../../src/ceremony-protocol/roster/schema.ts';
import { QuorateError } from '../../../src/core/errors.ts';
import { temporaryFolder } from '../../support/cluster.ts';
import { eventsOf } from '../../support/completion.ts';
import { codeOf } from '../../support/errors.ts';
import { rosterOf } from '../../support/quorum-ceremony.ts';
import { paperCrew, type PaperCustodian } from '../../support/quorum-people.ts';
import { QuorumServers } from '../../support/quorum-server.ts';
import { prepareRotation, rotationScript } from '../../support/rotation.ts';
import { isNew } from '../../support/rotation-faults.ts';

/* How the old recovery shares are shown to be dead. */

let servers: QuorumServers;
let crew: readonly PaperCustodian[];
let roster: Roster;

beforeEach(async () => {
  servers = new QuorumServers({ opensItself: true });
  crew = await paperCrew(await temporaryFolder(), 'Dora', 'Eve', 'Fay');
  roster = { ...rosterOf(servers), seal: 'recovery' };
});

it('takes no drill that the old shares have passed for their end, whatever is resumed', async () => {
  // The sessions differ in what they take for the old shares; live ones stand for a leader that has gone back.
  let [old, seenNew]: [Roster, boolean] = [roster, false];
  let give: (number: number) => string | null | undefined = () => {
    throw new QuorateError('cancelled', 'interrupted before the drill with the old shares');
  };
  const ceremony = await prepareRotation({
    ...{ live: servers, roster, crew, script: rotationScript(crew, 2, 'rotate-recovery-key') },
    onShare: (request, number) => {
      seenNew ||= isNew(request);
      return Promise.resolve(seenNew && !isNew(request) ? give(number) : undefined);
    },
    setting: {
      get roster() {
        return old;
      },
    },
  });
  expect(await codeOf(ceremony.start())).toBe('cancelled');

  const fresh = [...ceremony.newShares().values()];
  old = { ...rosterOf({ shares: fresh, threshold: 2 }), seal: 'recovery' };
  give = (number) => fresh[number - 1];
  expect(await codeOf(ceremony.resume())).toBe('shares-wrong');
  expect(await codeOf(ceremony.resume())).toBe('shares-wrong');
  give = () => null;
  expect(await codeOf(ceremony.resume())).toBe('ceremony-interrupted');

  [old, give] = [roster, () => undefined];
  await ceremony.resume();
  const checks = (await eventsOf(ceremony.folder)).flatMap((one) =>
    one.event === 'check' && one.code === 'old-shares' ? [one.ok] : [],
  );
  expect(checks).toEqual([false, false, true]);
});

it('records a note, not a passed check, if a lower threshold prevents testing the old shares', async () => {
  const script = rotationScript(crew, 2, 'rotate-recovery-key');
  servers.live = { ...servers.live, threshold: 3 };
  const three = { ...rosterOf(servers), seal: 'recovery' as const };
  const ceremony = await prepareRotation({ live: servers, roster: three, crew, script });
  const events = await eventsOf((await ceremony.start()).folder);
  expect(events.filter((one) => one.event === 'check' && one.code === 'old-shares')).toEqual([]);
  expect(events.flatMap((one) => (one.event === 'note' ? [one.text] : [])).join('\n')).toContain(
    'is below the old one',
  );
});

it('completes without a new snapshot, and then advises to keep the old shares and snapshots', async () => {
  // These servers' snapshots fail verification.
  const script = rotationScript(crew, 2, 'rotate-recovery-key');
  const ceremony = await prepareRotation({ live: servers, roster, crew, script });
  const events = await eventsOf((await ceremony.start()).folder);
  expect(events.filter((one) => one.event === 'error' || (one.event === 'check' && !one.ok))).toEqual([]);
  expect((await ceremony.roster()).generation).toBe(2);
  expect(ceremony.said.join('\n')).toMatch(/No snapshot under the new keys was saved.*Keep the old shares/);
  expect(ceremony.said.join('\n')).not.toMatch(/destroy/i);
});
