import { beforeAll, describe, expect, it } from 'vitest';
import type { Roster } from '../../src/ceremony-protocol/roster/schema.ts';
import type { SimulatedCustodian } from '../../src/local-cluster/simulated-custodians.ts';
import type { Peer } from '../../src/vault/cluster/peer.ts';
import { IS_SAMPLED, sample, SEED } from '../sample.ts';
import { AUTO_SEAL, autoSeal } from '../support/auto-seal.ts';
import { autoUnsealed } from '../support/auto-unseal.ts';
import { Blanking, SPOILERS } from '../support/blanking.ts';
import { initScriptText, peersOf, prepareCeremony } from '../support/ceremony.ts';
import {
  freshCluster,
  initialisedCluster,
  type LiveCluster,
  reseal,
  startOver,
  temporaryFolder,
} from '../support/cluster.ts';
import { eventsOf, faultsOf } from '../support/completion.ts';
import { madeUpCustodians } from '../support/custodians.ts';
import { startCuttingProxy } from '../support/cutting-proxy.ts';
import { administering, DISABLED } from '../support/migration.ts';
import { ceremonyToken, quorumCeremony } from '../support/quorum.ts';
import { planOf } from '../support/root-token.ts';
import { prepareRotation, restarting, rosterOf, rotationScript } from '../support/rotation.ts';
import { leader } from '../support/rotation-faults.ts';

/** Sets a cluster up behind the proxy. @returns a function that runs the ceremony once more, and gives its folder. */
type Ceremony = (
  behindProxy: (live: Pick<LiveCluster, 'cluster'>) => Promise<readonly Peer[]>,
) => Promise<() => Promise<string>>;

let crew: readonly SimulatedCustodian[];
beforeAll(async () => {
  crew = await madeUpCustodians('Alice', 'Bo', 'Erin');
});

const HOLDERS = ['Alice', 'Bo', 'Cleo'];

const init: Ceremony = async (behindProxy) => {
  const cluster = await freshCluster({ peers: 1 });
  const peers = await behindProxy({ cluster });
  return async () => {
    await startOver(cluster);
    const ceremony = await prepareCeremony({
      folder: await temporaryFolder(),
      peers,
      crew,
      script: initScriptText(crew),
    });
    return (await ceremony.start()).folder;
  };
};

const withShares =
  (script: () => Record<string, unknown>, before?: (live: LiveCluster) => Promise<void>): Ceremony =>
  async (behindProxy) => {
    const live = await initialisedCluster({ peers: 1 });
    const [token, peers] = [await ceremonyToken(live), await behindProxy(live)];
    return async () => {
      await before?.(live);
      return (await (await quorumCeremony({ peers, token, script: script(), givers: live.shares })).start()).folder;
    };
  };

const rotation =
  (kind: string, start: () => Promise<LiveCluster>): Ceremony =>
  async (behindProxy) => {
    let live = await start();
    let roster = await rosterOf(live, HOLDERS);
    const peers = await behindProxy(live);
    return async () => {
      await leader(live);
      const script = rotationScript(crew.slice(0, 2), 2, kind);
      const ceremony = await prepareRotation({ live, roster, crew, script, peers, onAct: restarting(live) });
      const { folder } = await ceremony.start();
      roster = await ceremony.roster();
      live = { ...live, shares: [...ceremony.newShares().values()] };
      return folder;
    };
  };

const migration: Ceremony = async (behindProxy) => {
  const live = await initialisedCluster({ peers: 1 });
  let roster: Roster = await rosterOf(live, HOLDERS);
  const peers = await behindProxy(live);
  const onAct = administering(live, (_, disabled) => autoSeal('one', disabled ? DISABLED : ''));
  return async () => {
    await leader(live);
    const [from, to] = roster.seal === 'shamir' ? ['shamir', AUTO_SEAL] : [AUTO_SEAL, 'shamir'];
    const ceremony = await prepareRotation({
      live,
      roster,
      peers,
      onAct,
      script: { ceremony: 'migrate-seal', from, to },
    });
    const { folder } = await ceremony.start();
    roster = await ceremony.roster();
    return folder;
  };
};

/** Each with the request from which there is no way back, and whether its fields are also blanked one at a time. */
const CEREMONIES: readonly (readonly [kind: string, from: RegExp, inTurn: boolean, ceremony: Ceremony])[] = [
  ['init', /^POST sys\/init$/, true, init],
  ['unseal', /^POST sys\/unseal$/, true, withShares(() => ({ ceremony: 'unseal' }), reseal)],
  ['root-token', /^PUT sys\/generate-root.*\/update$/, true, withShares(planOf)],
  ['rotate-keyring', /^POST sys\/rotate/, true, withShares(() => ({ ceremony: 'rotate-keyring' }))],
  ['rotate-root-key', /^PUT .*\/verify$/, true, rotation('rotate-root-key', () => initialisedCluster({ peers: 1 }))],
  ['rotate-recovery-key', /^PUT .*\/verify$/, true, rotation('rotate-recovery-key', () => autoUnsealed(1))],
  // Two restarts each time, and no reply that the others do not read.
  ['migrate-seal', /^POST sys\/unseal$/, false, migration],
];

/** A sampled run blanks every sixth field, which is about three of each ceremony. */
const TURN_STEP = IS_SAMPLED ? 6 : 1;

describe.each(CEREMONIES)('%s, past its point of no return,', (kind, from, inTurn, ceremony) => {
  const blanking = new Blanking();
  let run: () => Promise<string>;
  beforeAll(async () => {
    run = await ceremony(async ({ cluster }) =>
      peersOf(cluster, await startCuttingProxy(cluster, 0, blanking.watcher)),
    );
  });

  /** @returns the fields that were spoiled. */
  async function expectComplete(how: keyof typeof SPOILERS, turn: number | 'all'): Promise<readonly string[]> {
    blanking.arm(from, how, turn);
    const folder = await run().catch((error: unknown) => {
      throw new Error(`stopped by one of: ${[...blanking.spoiled].join(', ')}`, { cause: error });
    });
    blanking.disarm();
    expect(await faultsOf(folder)).toEqual([]);
    expect((await eventsOf(folder)).at(-1)).toMatchObject({ event: 'ceremony.closed' });
    return [...blanking.spoiled];
  }

  if (inTurn) {
    it('completes with each informational field of each reply blank in turn', { timeout: 900_000 }, async () => {
      const all: string[] = [];
      for (let turn = SEED % TURN_STEP; ; turn += TURN_STEP) {
        const spoiled = await expectComplete('blank', turn);
        if (spoiled.length === 0) break;
        all.push(...spoiled);
      }
      expect(all).not.toEqual([]);
      if (IS_SAMPLED) return;
      expect(all).toEqual(expect.arrayContaining(['sys/seal-status version', 'sys/seal-status cluster_id']));
    });
  }

  it.each(sample(`spoilers of ${kind}`, Object.keys(SPOILERS) as (keyof typeof SPOILERS)[]))(
    'completes with all informational fields %s',
    async (how) => {
      expect(await expectComplete(how, 'all')).toContain('sys/seal-status version');
    },
  );
});
