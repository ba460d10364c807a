import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { renderRoster } from '../../src/ceremony-protocol/roster/roster.ts';
import type { Loss } from '../../src/config/readiness.ts';
import { renderYaml } from '../../src/core/documents/yaml.ts';
import type { LossAnswer, ReadinessReport } from '../../src/readiness/report.ts';
import { createCeremonyLogin } from '../recovery-kit/ceremony-login.ts';
import { type LiveCluster, temporaryFolder } from '../support/cluster.ts';
import { readRoster } from '../support/operations.ts';
import { type Ended, quorateHere } from '../support/quorate.ts';
import { shareFiles } from '../support/sealed.ts';
import { serverVariable } from '../support/server.ts';
import { succeed } from '../support/wallet-fixture.ts';

export function getAnswer({ subjects }: ReadinessReport, name: string, loss: Loss): LossAnswer {
  const answer = subjects.find((one) => one.name === name)?.answers.find((one) => one.loss === loss);
  if (answer === undefined) throw new Error(`the report has no answer for ${name}`);
  return answer;
}

export const listVerdicts = (report: ReadinessReport, name: string): Record<string, string> =>
  Object.fromEntries(
    report.subjects.find((one) => one.name === name)?.answers.map(({ loss, survives }) => [loss, survives]) ?? [],
  );

/** The cluster `prod` in the region frankfurt, with an administrator's folder, and storage in frankfurt and zurich. */
export class Installation {
  readonly live: LiveCluster;
  /** The administrator's folder. It is on another file system than the storage. */
  readonly laptop: string;
  readonly near: string;
  readonly far: string;
  readonly kit: string;
  env: Readonly<Record<string, string>> = {};

  private constructor(live: LiveCluster, laptop: string, storage: string) {
    this.live = live;
    this.laptop = laptop;
    [this.near, this.far, this.kit] = [join(storage, 'near'), join(storage, 'far'), join(storage, 'kit')];
  }

  /** The custodians have enrolled their shares, and nothing is proved yet. */
  static async create(live: LiveCluster): Promise<Installation> {
    const site = new Installation(live, await temporaryFolder('/dev/shm'), await temporaryFolder('/tmp'));
    site.env = await serverVariable();
    for (const folder of [site.near, site.far]) await mkdir(folder);
    const auth = await createCeremonyLogin(live, site.path('secret-id'));
    const roster = await readRoster(live);
    const shares = roster.shares.map(({ 'proved-at': _, ...entry }) => ({ ...entry, status: 'claimed' as const }));
    await writeFile(site.path('roster.yaml'), renderRoster({ ...roster, shares }));
    const prod = {
      peers: live.cluster.peers.map(({ name, address }) => ({ name, address })),
      ca: live.cluster.caFile,
      roster: 'roster.yaml',
      auth,
      region: 'frankfurt',
      snapshots: [
        { folder: site.near, region: 'frankfurt' },
        { folder: site.far, region: 'zurich' },
      ],
    };
    await writeFile(
      site.path('quorate.yaml'),
      renderYaml({ clusters: { prod }, readiness: { kit: { folder: site.kit, region: 'zurich' } } }),
    );
    return site;
  }

  path(name: string): string {
    return join(this.laptop, name);
  }

  async edit(name: string, change: (text: string) => string): Promise<void> {
    await writeFile(this.path(name), change(await readFile(this.path(name), 'utf8')));
  }

  run(...args: readonly string[]): Promise<Ended> {
    return quorateHere(args, { cwd: this.laptop, env: this.env });
  }

  /** Runs a ceremony as the administrator Erin. */
  async runWithShares(shares: readonly string[], ...args: readonly string[]): Promise<Ended> {
    return this.run(
      ...args,
      ...(['unseal', 'ceremony'].includes(args[0] ?? '') ? [] : ['--as', 'Erin']),
      ...(await shareFiles(this.laptop, shares)),
    );
  }

  async drill(shares = this.live.shares): Promise<void> {
    await succeed(this.runWithShares(shares, 'drill'));
  }

  async saveSnapshots(folders = [this.near, this.far]): Promise<void> {
    for (const folder of folders) await succeed(this.run('snapshot', 'save', folder));
  }

  async testSnapshot(...args: readonly string[]): Promise<void> {
    const file = (await findNewestSnapshot(this.near)) ?? '';
    await succeed(
      this.runWithShares(this.live.shares.slice(0, this.live.threshold), 'snapshot', 'verify', file, '--open', ...args),
    );
  }

  /** Collects all evidence that a cluster with a Shamir seal needs. */
  async prove({ drilled = this.live.shares, folders = [this.near, this.far] } = {}): Promise<void> {
    await this.drill(drilled);
    await this.saveSnapshots(folders);
    await this.testSnapshot();
    await succeed(this.run('kit'));
  }

  async report(): Promise<ReadinessReport> {
    const { stdout, stderr, status } = await this.run('readiness', '--format', 'json');
    if (stdout === '') throw new Error(stderr);
    const report = JSON.parse(stdout) as ReadinessReport;
    if (status !== (report.ready ? 0 : 5)) throw new Error(`exit status ${status} contradicts the report`);
    return report;
  }
}

export async function findNewestSnapshot(folder: string): Promise<string | undefined> {
  const names = (await readdir(folder).catch(() => [])).filter((name) => name.endsWith('.snap'));
  const name = names
    .map((one) => one.slice(0, -'.snap'.length))
    .sort()
    .at(-1);
  return name && join(folder, `${name}.snap`);
}
