import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { loadConfig } from '../../../../src/config/config.ts';
import { ceremonyAuthSchema } from '../../../../src/ceremony-protocol/scripts/auth-method-schema.ts';
import type { LoadedCeremonyScript } from '../../../../src/ceremony/engine/load-ceremony-script.ts';
import { runPostInitSetup } from '../../../../src/ceremony/commands/ceremony/post-init.ts';
import { formatCeremonySummary } from '../../../../src/ceremony/commands/ceremony/summary.ts';
import { renderRoster } from '../../../../src/ceremony-protocol/roster/roster.ts';
import type { CommandContext } from '../../../../src/cli/command-context.ts';
import * as v from 'valibot';
import { temporaryFolder } from '../../../support/cluster.ts';
import type { ConnectedCluster } from '../../../../src/cli/connect-cluster.ts';
import { rosterOf } from '../../../support/quorum-ceremony.ts';
import { QuorumServers } from '../../../support/quorum-server.ts';

it('prints a whole quorate.yaml after an init without one', async () => {
  const cwd = await temporaryFolder();
  const folder = join(cwd, 'records', 'one');
  await mkdir(folder, { recursive: true });
  // As a number it would be another one.
  await writeFile(join(folder, 'ceremony-login.role-id'), '12345678e10\n');
  const login = {
    'method': 'approle',
    'role': 'ceremony',
    'policies': ['ceremony'],
    'secret-id-file': 'login.secret-id',
  };
  const loaded = { kind: { name: 'init' }, script: { 'ceremony-login': v.parse(ceremonyAuthSchema, login) } };
  const context = { cwd, config: () => Promise.resolve(undefined) };
  const after = await runPostInitSetup(
    context as unknown as CommandContext,
    { name: 'server', peers: [{ address: 'https://vault.example:8200' }] } as unknown as ConnectedCluster,
    loaded as unknown as LoadedCeremonyScript,
    { folder, scriptFolder: join(cwd, 'ceremonies') },
  );
  const lines = formatCeremonySummary({ folder, result: 'complete', head: 'ab'.repeat(32), signers: [] }, after);
  const start = lines.indexOf('clusters:');
  const text = lines.slice(start, lines.indexOf('', start)).join('\n');
  await writeFile(join(cwd, 'quorate.yaml'), text);
  expect((await loadConfig(join(cwd, 'quorate.yaml'))).clusters['server']?.auth).toEqual({
    'method': 'approle',
    'mount': 'approle',
    'role-id': '12345678e10',
    'secret-id-file': join(cwd, 'ceremonies/login.secret-id'),
  });
});

it('says where the new roster is when that of another cluster is in its place, which would refuse the new shares', async () => {
  const cwd = await temporaryFolder();
  const folder = join(cwd, 'records', 'one');
  await mkdir(folder, { recursive: true });
  const place = join(cwd, 'roster.yaml');
  const made = renderRoster(rosterOf(new QuorumServers()));
  await writeFile(join(folder, 'roster.yaml'), made);
  const warned: string[] = [];
  const context = { cwd, output: { warn: (line: string) => warned.push(line) } } as unknown as CommandContext;
  const cluster = { config: { roster: place } } as unknown as ConnectedCluster;
  const loaded = { kind: { name: 'init' }, script: {} } as unknown as LoadedCeremonyScript;
  const after = (): Promise<unknown> => runPostInitSetup(context, cluster, loaded, { folder, scriptFolder: cwd });

  expect(await after()).toEqual({ roster: place });
  expect(await after()).toEqual({});
  expect(warned).toEqual([]);
  const others = renderRoster(rosterOf(new QuorumServers()));
  await writeFile(place, others);
  expect(await after()).toEqual({});
  expect(warned.join()).toContain('replace it with records/one/roster.yaml');
  expect(await readFile(place, 'utf8')).toBe(others);
});
