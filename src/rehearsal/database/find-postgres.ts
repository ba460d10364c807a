import { readdir } from 'node:fs/promises';
import { delimiter, isAbsolute, join } from 'node:path';
import { QuorateError } from '../../core/errors.ts';
import { isExecutableFile } from '../../core/programs/find-server-binary.ts';
import type { Environment } from '../../core/programs/run.ts';

/** A folder must contain all of these: Debian and Homebrew's libpq put only some on PATH. */
const PROGRAMS = ['initdb', 'postgres', 'psql'];
const HOMEBREW_PREFIXES = ['/opt/homebrew', '/usr/local'];

/**
 * Finds the folder with PostgreSQL's programs: on PATH, or else the newest version in a package manager's location.
 * @param root the file system's root, for tests.
 * @throws QuorateError `program-missing`.
 */
export async function findPostgres(env: Environment, root = '/'): Promise<string> {
  const homebrew = [env['HOMEBREW_PREFIX'] ?? '', ...HOMEBREW_PREFIXES].filter((prefix) => isAbsolute(prefix));
  const packaged = await Promise.all([
    listVersions(join(root, 'usr/lib/postgresql'), /^\d/), // Debian, Ubuntu
    listVersions(join(root, 'usr'), /^pgsql-\d/), // Red Hat, with the packages of postgresql.org
    ...homebrew.map((prefix) => listVersions(join(root, prefix, 'opt'), /^postgresql(?:@\d|$)/)),
  ]);
  // A relative entry would make the choice depend on the working directory.
  const onPath = (env['PATH'] ?? '').split(delimiter).filter((folder) => isAbsolute(folder));
  // Red Hat's own packages install into /usr/bin.
  for (const folder of [...onPath, ...packaged.flat(), join(root, 'usr/bin')]) {
    const found = await Promise.all(PROGRAMS.map((name) => isExecutableFile(join(folder, name))));
    if (found.every(Boolean)) return folder;
  }
  throw new QuorateError('program-missing', "cannot find PostgreSQL's programs initdb, postgres and psql", {
    hint:
      'Install the server: `apt-get install postgresql` (Debian, Ubuntu), `dnf install postgresql-server` (Red Hat) ' +
      'or `brew install postgresql@17`. If it is installed elsewhere, add its bin folder to PATH.',
  });
}

/** Lists the bin folders of the installations in `parent`, newest first. */
async function listVersions(parent: string, pattern: RegExp): Promise<string[]> {
  const names = await readdir(parent).catch(() => []);
  return names
    .filter((name) => pattern.test(name))
    .sort((a, b) => b.localeCompare(a, 'en', { numeric: true }))
    .map((name) => join(parent, name, 'bin'));
}
