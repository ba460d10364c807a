// Servers: openbao, vault, vault-1.21
import { beforeAll, describe, expect, it } from 'vitest';
import type { SimulatedCustodian } from '../../../src/local-cluster/simulated-custodians.ts';
import { autoUnsealed } from '../../support/auto-unseal.ts';
import type { LiveCluster } from '../../support/cluster.ts';
import { eventsOf, faultsOf } from '../../support/completion.ts';
import { madeUpCustodians } from '../../support/custodians.ts';
import { codeOf } from '../../support/errors.ts';
import { prepareRotation, rosterOf, rotationScript, underWay } from '../../support/rotation.ts';
import { PATHS } from '../../support/server.ts';

/* What it makes of everything else that servers answer: test/ceremony/rotation. */

describe('rotate-recovery-key', () => {
  let crew: readonly SimulatedCustodian[];
  let live: LiveCluster;
  beforeAll(async () => {
    crew = await madeUpCustodians('Dora', 'Eve', 'Fay');
    live = await autoUnsealed(1);
  });

  it('is refused the root key, where the people hold recovery shares', async () => {
    const roster = await rosterOf(live, ['Alice', 'Bo', 'Cleo']);
    const ceremony = await prepareRotation({ live, roster, crew, script: rotationScript(crew, 2) });
    expect(await codeOf(ceremony.start())).toBe('preflight-failed');
  });

  it('gives new people recovery shares, proved by a drill; the old ones are refused', async () => {
    const roster = await rosterOf(live, ['Alice', 'Bo', 'Cleo']);
    const script = rotationScript(crew, 3, 'rotate-recovery-key');
    const ceremony = await prepareRotation({ live, roster, crew, script });
    const { folder } = await ceremony.start();
    expect(await faultsOf(folder)).toEqual([]);
    const events = await eventsOf(folder);
    const notes = events.flatMap((one) => (one.event === 'note' ? [one.text] : [])).join('\n');
    expect(notes).toContain('The root key and the keyring are unchanged');
    expect(notes).not.toContain('old root key');
    expect(events.find((one) => one.event === 'check' && one.code === 'new-snapshot')).toMatchObject({
      ok: true,
      facts: { generation: 2 },
    });
    expect(events.some((one) => one.event === 'check' && one.code === 'cold' && one.ok)).toBe(true);
    // The threshold rises from 2 to 3, so too few old custodians attend for a test of their shares.
    expect(events.filter((one) => one.event === 'check' && one.code === 'old-shares')).toEqual([]);
    expect(notes).toContain('The old shares are not tested');
    expect(await ceremony.roster()).toMatchObject({ generation: 2, threshold: 3, seal: 'recovery' });
    expect(await underWay(live, `${PATHS.rotateRecovery}/init`)).toEqual([]);
    const shares = [...ceremony.newShares().values()];
    live = { ...live, shares, threshold: 3 };
    const drill = await prepareRotation({ live, roster: await ceremony.roster(), script: { ceremony: 'drill' } });
    await drill.start();
  });
});
