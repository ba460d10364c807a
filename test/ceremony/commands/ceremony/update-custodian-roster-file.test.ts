import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { installNewRoster } from '../../../../src/ceremony/commands/ceremony/update-custodian-roster-file.ts';
import type { LoadedCeremonyScript } from '../../../../src/ceremony/engine/load-ceremony-script.ts';
import { renderRoster } from '../../../../src/ceremony-protocol/roster/roster.ts';
import type { ConnectedCluster } from '../../../../src/cli/connect-cluster.ts';
import { temporaryFolder } from '../../../support/cluster.ts';
import { rosterOf } from '../../../support/quorum-ceremony.ts';
import { QuorumServers } from '../../../support/quorum-server.ts';
import { capture } from './context.ts';

const roster = rosterOf(new QuorumServers());

/** The generation that quorate.yaml names after a ceremony that has written the first, where it named the second. */
async function namedAfter(kind: string): Promise<string> {
  const cwd = await temporaryFolder();
  const folder = join(cwd, 'records', 'one');
  await mkdir(folder, { recursive: true });
  const place = join(cwd, 'roster.yaml');
  await writeFile(place, renderRoster({ ...roster, generation: 2 }));
  await writeFile(join(folder, 'roster.yaml'), renderRoster(roster));
  const cluster = { config: { roster: place } } as unknown as ConnectedCluster;
  const loaded = { kind: { name: kind }, script: {} } as unknown as LoadedCeremonyScript;
  await installNewRoster(capture(cwd).context, cluster, loaded, folder);
  return /^generation: .*$/m.exec(await readFile(place, 'utf8'))?.[0] ?? '';
}

it('lets no older roster take the place of a newer one, unless a recovery made the older shares valid again', async () => {
  expect(await namedAfter('drill')).toBe('generation: 2');
  expect(await namedAfter('recover')).toBe('generation: 1');
});

it.each([
  [{ generation: 2 }, 'which is newer'],
  [{ cluster: 'staging' }, 'which is for the cluster staging'],
])('says why it keeps an existing roster with %o', async (changes, reason) => {
  const [cwd, folder] = [await temporaryFolder(), await temporaryFolder()];
  const path = join(cwd, 'roster.yaml');
  await writeFile(path, renderRoster({ ...roster, ...changes }));
  await writeFile(join(folder, 'roster.yaml'), renderRoster(roster));
  const cluster = { config: { roster: path } } as unknown as ConnectedCluster;
  const loaded = { kind: { name: 'drill' }, script: {} } as unknown as LoadedCeremonyScript;
  const said: string[] = [];
  const output = { ...capture(cwd).context.output, say: (line = '') => void said.push(line) };
  await installNewRoster({ cwd, output }, cluster, loaded, folder);
  expect(said.join(' ')).toContain(reason);
});
