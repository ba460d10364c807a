import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { findPostgres } from '../../../src/rehearsal/database/find-postgres.ts';

const COMPLETE = ['initdb', 'postgres', 'psql'];

/** Creates a file system with these programs, by folder. @returns its root. */
async function install(folders: Readonly<Record<string, readonly string[]>>): Promise<string> {
  const root = await mkdtemp(join(tmpdir(), 'quorate-find-'));
  onTestFinished(() => rm(root, { recursive: true }));
  for (const [folder, programs] of Object.entries(folders)) {
    await mkdir(join(root, folder), { recursive: true });
    for (const name of programs) await writeFile(join(root, folder, name), '', { mode: 0o700 });
  }
  return root;
}

it.each([
  ['Debian', 'usr/lib/postgresql/15/bin', 'usr/lib/postgresql/9.6/bin'],
  ['postgresql.org on Red Hat', 'usr/pgsql-17/bin', 'usr/pgsql-9.6/bin'],
  ['Red Hat', 'usr/bin', 'usr/share/bin'],
  ['Homebrew', 'opt/homebrew/opt/postgresql@17/bin', 'opt/homebrew/opt/postgresql@14/bin'],
  ['Homebrew on Intel', 'usr/local/opt/postgresql/bin', 'usr/local/opt/postgresql-other/bin'],
  ['HOMEBREW_PREFIX', 'brew/opt/postgresql@16/bin', 'usr/local/opt/postgresql@14/bin'],
])('finds the newest installation of %s', async (_name, wanted, other) => {
  const root = await install({ [wanted]: COMPLETE, [other]: COMPLETE });
  expect(await findPostgres({ HOMEBREW_PREFIX: '/brew' }, root)).toBe(join(root, wanted));
});

it('prefers PATH, but skips relative entries and folders with only the client', async () => {
  const root = await install({ 'near': COMPLETE, 'client': ['psql'], 'own': COMPLETE, 'usr/pgsql-17/bin': COMPLETE });
  const path = [relative('.', join(root, 'near')), join(root, 'client'), join(root, 'own')];
  expect(await findPostgres({ PATH: path.join(':') }, root)).toBe(join(root, 'own'));
});

it('says how to install the server if only the client is there', async () => {
  const root = await install({ 'usr/lib/postgresql/15/bin': ['psql'] });
  const hint: unknown = expect.stringMatching(/apt-get install postgresql.*dnf install.*brew install.*PATH/);
  await expect(findPostgres({}, root)).rejects.toMatchObject({ code: 'program-missing', hint });
});
