// Servers: openbao, vault, vault-1.21
import { readFile } from 'node:fs/promises';
import { beforeAll, describe, expect, it } from 'vitest';
import type { RemoteCustodians } from '../../../src/ceremony/remote/remote-custodians-interface.ts';
import type { RecordLine } from '../../../src/record/events.ts';
import type { Roster } from '../../../src/ceremony-protocol/roster/schema.ts';
import { renderPluginStanza } from '../../../src/hsm/kms/install.ts';
import { autoUnsealed } from '../../support/auto-unseal.ts';
import { initialisedCluster, type LiveCluster, waitForAll, waitForVoters } from '../../support/cluster.ts';
import { readSnapshotManifest } from '../../../src/ceremony/snapshot/manifest.ts';
import { eventsOf, faultsOf } from '../../support/completion.ts';
import { codeOf } from '../../support/errors.ts';
import { installed, oneToken, sealTokens, severalTokens, type Stanza } from '../../support/kms.ts';
import { prepareRotation, type RotationCeremony, rosterOf, type RotationTest } from '../../support/rotation.ts';
import { leader } from '../../support/rotation-faults.ts';
import { softHsm, type SoftToken } from '../../support/softhsm.ts';
import { waitUntil } from '../../support/wait.ts';
import { AUTO_SEAL, autoSeal } from '../../support/auto-seal.ts';
import { administering, DISABLED, opensCold, type Stanzas, writeKept, writeSeal } from '../../support/migration.ts';
import { describeOn, itOn } from '../../support/only-on.ts';
import { FLAVOUR } from '../../support/server.ts';

const HOLDERS = ['Alice', 'Bo', 'Cleo'];

const HSM = 'quorate-kms';

function hsmSeal(stanza: Stanza): string {
  const lines = Object.entries(stanza).map(([key, value]) => `  ${key} = ${JSON.stringify(value)}`);
  return [`seal "${HSM}" {`, ...lines, '}', ''].join('\n');
}

/** Who was restarted with the new seal alone. */
function finals(events: readonly RecordLine[]): readonly unknown[] {
  return events.flatMap((one) => (one.event === 'check' && one.code === 'final' ? [one.facts?.['peer']] : []));
}

const scriptOf = (from: string, to: string): RotationTest['script'] => ({ ceremony: 'migrate-seal', from, to });

describe('migrate-seal on three peers', () => {
  let live: LiveCluster;
  let roster: Roster;
  let stanzas: Stanzas;
  let hsms: readonly SoftToken[];
  beforeAll(async () => {
    stanzas = (_type, disabled) => autoSeal('one', disabled ? DISABLED : '');
    if (FLAVOUR === 'openbao') {
      const [plugin, hsm] = await Promise.all([installed(), softHsm()]);
      hsms = await sealTokens(hsm, 'hsm-a', 'hsm-b', 'hsm-c');
      live = await initialisedCluster({
        voters: true,
        extra: renderPluginStanza(plugin).join('\n'),
        environment: hsm.env,
      });
    } else live = await initialisedCluster({ voters: true });
    roster = await rosterOf(live, HOLDERS);
    await writeKept(live);
  });

  const prepare = (from: string, to: string, changes: Partial<RotationTest> = {}): Promise<RotationCeremony> =>
    prepareRotation({
      ...{ live, roster, script: scriptOf(from, to) },
      onAct: (say) => administering(live, stanzas)(say),
      ...changes,
    });

  it('is refused where the seal is another, and before anything was changed', async () => {
    const ceremony = await prepare(AUTO_SEAL, HSM);
    expect(await codeOf(ceremony.start())).toBe('preflight-failed');
    expect(await codeOf((await prepare('shamir', 'shamir')).start())).toBe('document-invalid');
    const remote = {} as RemoteCustodians;
    expect(await codeOf((await prepare('shamir', HSM, { setting: { remote } })).start())).toBe('usage');
  });

  it('goes from shares to a seal, resumed after a kill, with the old configuration back on a peer that was brought over', async () => {
    const administer = administering(live, stanzas);
    let dead = false;
    let acts = 0;
    const ceremony = await prepare('shamir', AUTO_SEAL, {
      // The first share is mistyped.
      onShare: (_request, number) => Promise.resolve(number === 1 && !dead ? `${'ab'.repeat(32)}01` : undefined),
      onAct: async (say) => {
        acts += 1;
        if (acts === 2 && !dead) {
          dead = true;
          const over = /server of peer-(\d)/.exec(said())?.[1];
          // It comes back with the old configuration, as somebody found it.
          await live.cluster.kill(Number(over) - 1);
          await writeSeal(live, Number(over) - 1, '');
          await live.cluster.start(Number(over) - 1);
          throw new Error('killed');
        }
        await administer(say);
      },
    });
    const said = (): string =>
      ceremony.said
        .filter((line) => line.includes('migration'))
        .join('\n')
        .replaceAll('peer-', 'server of peer-');
    await expect(ceremony.start()).rejects.toThrow('killed');
    await ceremony.resume();
    expect(ceremony.refused.map(({ code }) => code)).toEqual(['share-unknown']);
    expect(await faultsOf(ceremony.folder)).toEqual([]);
    const events = await eventsOf(ceremony.folder);
    const stages = events.flatMap((one) => (one.event === 'check' && one.code === 'stage' ? [one] : []));
    expect(stages.every(({ ok }) => ok)).toBe(true);
    expect(stages[0]?.facts).toMatchObject({
      'expected migration': true,
      'actual migration': true,
      'actual seal': AUTO_SEAL,
    });
    expect(finals(events)).toHaveLength(1);
    const next = await ceremony.roster();
    expect(next).toMatchObject({ seal: 'recovery', generation: 1, threshold: 2 });
    expect(next.shares).toEqual(roster.shares);
    const saved = events.findLast((one) => one.event === 'snapshot');
    expect(await readSnapshotManifest(saved?.file ?? '')).toMatchObject({ seal: AUTO_SEAL, roster: next });
    roster = next;
    await opensCold(live, AUTO_SEAL);
  });

  it('goes to another seal of the same type when the old stanza is forgotten, the old configuration comes back, and quorate dies', async () => {
    stanzas = (_type, disabled) => (disabled ? autoSeal('one', DISABLED) : autoSeal('two'));
    const administer = (say: string): Promise<void> => administering(live, stanzas)(say);
    const told: (string | undefined)[] = [];
    const ceremony = await prepare(AUTO_SEAL, AUTO_SEAL, {
      onShare: () => (told.length === 2 ? Promise.reject(new Error('killed')) : Promise.resolve(undefined)),
      onAct: async (say) => {
        told.push(/server of (\S+?)[.,]/.exec(say)?.[1]);
        await administer(told.length === 1 ? say.replace(/, and the old.*?(?= in the server)/, '') : say);
        if (told.length === 4) throw new Error('killed');
      },
    });
    await expect(ceremony.start()).rejects.toThrow('killed');
    // Shut with both stanzas it waits for shares; somebody puts the old configuration back, with which it opens by itself.
    const back = live.cluster.peers.findIndex(({ name }) => name === told[1]);
    await live.cluster.kill(back, 'SIGTERM');
    await writeSeal(live, back, await autoSeal('one'));
    await live.cluster.start(back);
    await waitForVoters(live);
    await expect(ceremony.resume()).rejects.toThrow('killed');
    expect(told.slice(0, 3)).toEqual([told[0], told[0], told[0]]);
    await ceremony.resume();
    const events = await eventsOf(ceremony.folder);
    expect(new Set(finals(events)).size).toBe(3);
    stanzas = () => autoSeal('two', DISABLED);
    await opensCold(live, AUTO_SEAL);
  });

  it('goes back to shares, although the old leader is killed and not stepped down', async () => {
    const administer = administering(live, stanzas);
    let acts = 0;
    const ceremony = await prepare(AUTO_SEAL, 'shamir', {
      onAct: async (say) => {
        acts += 1;
        if (acts === 2) await live.cluster.kill(await leader(live));
        // It has missed the migration, and does not start without the old stanza.
        const [, name = ''] = /server of (\S+?)[.,]/.exec(say) ?? [];
        const started = administer(say).then(
          () => true,
          () => false,
        );
        if (!(await started))
          await administer(`Put the ${AUTO_SEAL} stanza with disabled = "true" in the server of ${name}.`);
      },
    });
    await ceremony.start();
    expect(await faultsOf(ceremony.folder)).toEqual([]);
    expect(new Set(finals(await eventsOf(ceremony.folder))).size).toBe(3);
    roster = await ceremony.roster();
    expect(roster).toMatchObject({ seal: 'shamir', generation: 1 });
    await opensCold(live, 'shamir');
  });

  itOn('openbao')('goes from shares to HSMs', async () => {
    stanzas = () => hsmSeal(severalTokens(hsms.slice(1), 1));
    const ceremony = await prepare('shamir', HSM);
    await ceremony.start();
    const events = await eventsOf(ceremony.folder);
    expect(events.some((one) => one.event === 'request' && one.request === 'POST sys/step-down')).toBe(true);
    const log = await readFile(live.cluster.peers[await leader(live)]?.logFile ?? '', 'utf8');
    expect(log).toContain('configured: 1 of hsm-b/seal, hsm-c/seal');
    await waitForVoters(live);
  });

  itOn('openbao')(
    'needs no ceremony for a threshold and a token more: a new stanza and a restart, peer by peer, the leader last',
    async () => {
      const first = await leader(live);
      for (const index of [0, 1, 2].sort((a, b) => Number(a === first) - Number(b === first))) {
        await writeSeal(live, index, hsmSeal(severalTokens(hsms, 2)));
        await live.cluster.kill(index, 'SIGTERM');
        await live.cluster.start(index).catch(() => live.cluster.start(index));
        await waitForAll(live.cluster, 'is open', (one) => one['sealed'] === false && one['type'] === HSM);
        await waitForVoters(live);
      }
      const { logFile = '' } = live.cluster.peers[await leader(live)] ?? {};
      // The new leader had the new stanza when it took over, and has encrypted anew what the old tokens had.
      await waitUntil('what is stored is encrypted by all three', async () =>
        /configured: 2 of hsm-a\/seal, hsm-b\/seal, hsm-c\/seal[^]*starting raft active node[^]*upgrading stored keys[^]*post-unseal setup complete/.test(
          await readFile(logFile, 'utf8'),
        ),
      );
    },
  );
});

describeOn('openbao')('migrate-seal on one peer', () => {
  it('goes from an HSM to another one, while the server has both', async () => {
    const [plugin, hsm] = await Promise.all([installed(), softHsm()]);
    const [old, fresh] = (await sealTokens(hsm, 'hsm-a', 'hsm-b')) as [SoftToken, SoftToken];
    const extra = renderPluginStanza(plugin).join('\n');
    const live = await autoUnsealed(1, { seal: hsmSeal(oneToken(old)), extra, environment: hsm.env });
    const roster = await rosterOf(live, HOLDERS);
    await writeKept(live);
    const stanzas: Stanzas = (_type, disabled) =>
      hsmSeal(disabled ? oneToken(old, { disabled: 'true' }) : oneToken(fresh));
    const onAct = administering(live, stanzas);
    const ceremony = await prepareRotation({ live, roster, script: scriptOf(HSM, HSM), onAct });
    await ceremony.start();
    expect(finals(await eventsOf(ceremony.folder))).toEqual(['peer-1']);
    await hsm.takeAway(old);
    await opensCold(live, HSM);
  });
});
