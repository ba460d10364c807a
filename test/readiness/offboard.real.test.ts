import { execFileSync } from 'node:child_process';
import { copyFile, cp, mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { loadRoster, renderRoster } from '../../src/ceremony-protocol/roster/roster.ts';
import type { Holding } from '../../src/readiness/offboarding/holding.ts';
import { logIn } from '../recovery-kit/ceremony-login.ts';
import { initialisedCluster } from '../support/cluster.ts';
import { at } from '../support/http.ts';
import { errorCode } from '../support/quorate.ts';
import { peersOf } from '../support/ceremony.ts';
import { prepareRotation } from '../support/rotation.ts';
import { sharedCustodians } from '../support/wallet-backup.ts';
import { succeed } from '../support/wallet-fixture.ts';
import { findNewestSnapshot, getAnswer, Installation } from './installation.ts';

const custodians = sharedCustodians();
const NAMES = ['Anna', 'Bert', 'Cora', 'Dora'];

it(
  'follows a custodian who ran ceremonies, until each holding is replaced by its own hint',
  { timeout: 600_000 },
  async () => {
    const live = await initialisedCluster({ peers: 1, shares: 4, threshold: 2 });
    const site = await Installation.create(live);
    site.env = { ...site.env, ...custodians.env };
    const people = NAMES.map((name) => custodians.person(name));
    await mkdir(site.path('keys'));
    for (const { name, pgpFile } of people) await copyFile(pgpFile, site.path(`keys/key of ${name}`));
    const roster = await loadRoster(site.path('roster.yaml'));
    const shares = roster.shares.map((entry, index) => ({
      ...entry,
      holder: people[index]!.name,
      pgp: people[index]!.fingerprint,
      ssh: people[index]!.sshFingerprint,
    }));
    await writeFile(site.path('roster.yaml'), renderRoster({ ...roster, shares }));
    const signers = await Promise.all(
      people.map(async ({ name, sshKeyFile }) => `${name} ${await readFile(`${sshKeyFile}.pub`, 'utf8')}`),
    );
    await writeFile(site.path('signers'), signers.join(''));
    await site.edit('quorate.yaml', (text) => `# Reviewed.\n${text}  signers: [signers]\npeople: [[Erin, Anna]]\n`);
    await site.prove();
    const ready = await site.report();
    expect(ready.ready).toBe(true);
    expect(ready.expiries.map(({ name }) => name)).toContain('server certificate of prod/peer-1');
    // Dora's drill says nothing about another person, or about another share.
    const drilled = await readFile(site.path('roster.yaml'), 'utf8');
    for (const edited of [
      drilled.replace('Dora', 'Emil'),
      drilled.replace(shares[3]!.fingerprint.sha256, 'a'.repeat(64)),
    ]) {
      await writeFile(site.path('roster.yaml'), edited);
      const { evidence } = getAnswer(await site.report(), 'prod', 'custodian');
      expect(evidence.map(({ description }) => description).toSorted()).toEqual(
        NAMES.slice(0, 3).map((name) => `drill of ${name} for the shares of prod`),
      );
    }
    await writeFile(site.path('roster.yaml'), drilled);
    const oldSecretId = await readFile(site.path('secret-id'), 'utf8');
    const offboard = async (...args: readonly string[]): Promise<readonly Holding[]> => {
      const { stdout, stderr, status } = await site.run('offboard', 'anna', ...args, '--format', 'json');
      const holdings = at(JSON.parse(stdout || stderr), 'holdings') as Holding[];
      expect(status).toBe(holdings.length === 0 ? 0 : 5);
      return holdings;
    };
    const listKinds = async (): Promise<string[]> => [...new Set((await offboard()).map(({ kind }) => kind))];

    expect(errorCode(await site.run('offboard', 'Ana'))).toBe('usage');
    const before = await readdir(site.laptop);
    const listed = await offboard('--dry-run');
    expect([await readdir(site.laptop), (await site.report()).ready]).toEqual([before, true]);
    expect(await listKinds()).toEqual(['secret-id', 'share', 'snapshot', 'signer']);
    expect(await readFile(site.path('quorate.yaml'), 'utf8')).toMatch(/^# Reviewed\./);
    const during = await site.report();
    expect((['custodian', 'administrator'] as const).map((loss) => getAnswer(during, 'prod', loss).survives)).toEqual([
      'no',
      'no',
    ]);

    const scripts = listed.flatMap(({ script }) => script ?? []);
    await succeed(site.runWithShares(live.shares.slice(1, 3), 'ceremony', 'run', scripts[0] ?? ''));
    expect(await logIn(live, oldSecretId)).toBeUndefined();
    const listCommands = async (loss: string): Promise<string[]> =>
      (await offboard())
        .filter(({ affects }) => affects?.loss === loss)
        .map(({ next }) => next.split(' ').slice(0, 3).join(' '));
    expect(await listCommands('administrator')).toEqual(['quorate snapshot save', 'quorate snapshot save']);
    expect(new Set(await listCommands('custodian'))).toEqual(new Set(['quorate ceremony run']));
    const reviewed = await readFile(scripts[1] ?? '', 'utf8');
    await writeFile(
      site.path('old-key.yaml'),
      reviewed.replace('key of Dora', 'key of Anna').replace(people[3]!.fingerprint, people[0]!.fingerprint),
    );
    for (const verb of ['check', 'run']) {
      const { status, stdout, stderr } = await site.run('ceremony', verb, 'old-key.yaml');
      expect([status === 0, stdout + stderr]).toEqual([false, expect.stringContaining('key for Dora is exposed')]);
    }
    const rotation = await prepareRotation({
      live,
      crew: people,
      roster: await loadRoster(site.path('roster.yaml')),
      script: parse(reviewed) as { ceremony: string },
      setting: { scriptFolder: site.laptop, cluster: { name: 'prod', peers: peersOf(live.cluster) } },
      onAct: (say) => (/restart/i.test(say) ? live.cluster.restart(0) : Promise.resolve()),
    });
    await rotation.start();
    await cp(rotation.folder, site.path(`records/${basename(rotation.folder)}`), { recursive: true });
    expect((await site.report()).subjects[0]?.answers.at(-1)?.reason).toContain('has generation 2');
    await copyFile(join(rotation.folder, 'roster.yaml'), site.path('roster.yaml'));
    expect((await loadRoster(site.path('roster.yaml'))).shares.map(({ holder }) => holder)).toEqual(NAMES.slice(1));
    expect(await listKinds()).toEqual(['snapshot', 'signer']);
    expect(getAnswer(await site.report(), 'prod', 'custodian').survives).toBe('no');

    expect(new Set(await listCommands('custodian'))).toEqual(new Set(['quorate snapshot save']));
    await site.saveSnapshots();
    expect(await listCommands('administrator')).toEqual([]);
    expect(new Set(await listCommands('custodian'))).toEqual(new Set(['quorate snapshot verify']));
    expect(getAnswer(await site.report(), 'prod', 'cluster').reason).toContain('has other shares');
    const newest = (await findNewestSnapshot(site.near)) ?? '';
    await succeed(
      site.runWithShares([...rotation.newShares().values()].slice(0, 2), 'snapshot', 'verify', newest, '--open'),
    );
    for (const { kind, next } of await offboard()) {
      if (kind === 'snapshot') execFileSync('sh', ['-c', next]);
      else
        await site.edit('signers', (text) => text.replace(/^Anna /, `Anna ${/valid-before="\w+"/.exec(next)?.[0]} `));
    }
    expect(await offboard()).toEqual([]);
    const after = await site.report();
    expect(getAnswer(after, 'prod', 'custodian').survives).toBe('yes');
    expect(getAnswer(after, 'prod', 'cluster').survives).toBe('yes');
    expect(getAnswer(after, 'prod', 'administrator').reason).toMatch(/recovery kit is outdated/);

    await live.cluster.restart(0);
    const sealed = await site.report();
    expect(getAnswer(sealed, 'prod', 'server')).toMatchObject({
      survives: 'unknown',
      reason: 'prod has no active node',
    });
    expect(getAnswer(sealed, 'prod', 'cluster').survives).toBe('yes');
  },
);
