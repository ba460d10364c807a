import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { type CredentialFileKind, createCredentialFolder } from '../../src/database/output/credential-files.ts';
import { jobEnvironment } from '../support/job-environment.ts';
import { type CredentialFields, buildCredentialVariables } from '../../src/database/output/credential-fields.ts';
import { getDefaultEnvVariableMapping, parseEnvVariableMapping } from '../../src/database/cli/options.ts';
import type { DatabaseAddress } from '../../src/database/drivers/driver-interface.ts';
import { temporaryFolder } from '../support/cluster.ts';
import type { Program } from './programs.ts';
import { ASK, LOGIN } from './servers.ts';

const HERE = fileURLToPath(new URL('.', import.meta.url));
const INSTALLED = join(HERE, '../../.setup/drivers');

export const isInstalled = ({ needs = '' }: Program): boolean => existsSync(join(INSTALLED, needs));

/** How a login came to the database, by its own words; `refused` with what the program said, where none came. */
export interface Seen {
  readonly login: 'encrypted' | 'plain' | 'refused';
  readonly said: string;
}

/** What a program printed, or why it failed. */
type Outcome = { readonly said: string } | { readonly error: string };
type Environment = Readonly<Record<string, string>>;

/**
 * Runs programs of one language as `quorate db exec` does with this option, for one target after the other.
 * @returns what each saw of each target.
 */
export async function connect(
  programs: readonly Program[],
  option: string,
  targets: readonly DatabaseAddress[],
): Promise<readonly (readonly Seen[])[]> {
  const folders = await Promise.all(targets.map(() => createCredentialFolder({})));
  try {
    const environments = await Promise.all(
      targets.map(async (target, index) => {
        const [folder] = folders.slice(index);
        if (folder === undefined) throw new Error('each target has a folder');
        const callers = {
          PATH: process.env['PATH'] ?? '',
          HOME: await temporaryFolder(),
          LC_ALL: 'C.UTF-8',
          ASK: target.engine === 'postgresql' ? ASK.postgresql : ASK.mysql,
          PYTHONPATH: join(INSTALLED, 'python'),
          PYTHONDONTWRITEBYTECODE: '1',
          ALEMBIC: join(HERE, 'alembic'),
        };
        const variables = new Map(await variablesFor(option, { ...LOGIN, target }, folder));
        // MariaDB's driver for Node else gives up after a second, which a busy machine takes.
        const url = variables.get('DATABASE_URL');
        if (url !== undefined && target.engine === 'mysql' && option === '--preset prisma')
          variables.set('DATABASE_URL', `${url}${url.includes('?') ? '&' : '?'}connectTimeout=60000`);
        return jobEnvironment(callers, variables);
      }),
    );
    const outcomes = await runAll(programs, environments);
    return programs.map((_, index) => outcomes.map((one) => seenIn(one[index] ?? { error: 'it did not run' })));
  } finally {
    await Promise.all(folders.map((folder) => folder.remove()));
  }
}

function seenIn(outcome: Outcome): Seen {
  if ('error' in outcome) return { login: 'refused', said: outcome.error };
  const [, login] = new RegExp(`${LOGIN.username} (encrypted|plain)`).exec(outcome.said) ?? [];
  return { login: login === undefined ? 'refused' : login === 'plain' ? 'plain' : 'encrypted', said: outcome.said };
}

async function variablesFor(
  option: string,
  fields: CredentialFields & { readonly target: DatabaseAddress },
  folder: Awaited<ReturnType<typeof createCredentialFolder>>,
): Promise<ReadonlyMap<string, string>> {
  const [name, value = ''] = option.split(' ');
  if (name === '--file') {
    await folder.write(value as CredentialFileKind, fields);
    return folder.variables(value as CredentialFileKind, fields);
  }
  const mapping = name === '--preset' ? await parseEnvVariableMapping({ preset: [value] }) : undefined;
  return buildCredentialVariables(fields, mapping ?? (await getDefaultEnvVariableMapping(fields.target)));
}

/** For each environment what became of each program. Where loading a driver takes longest, one process has all of them. */
async function runAll(
  programs: readonly Program[],
  environments: readonly Environment[],
): Promise<readonly (readonly Outcome[])[]> {
  const [{ runs }] = programs as readonly [Program];
  const scripts = programs.map(({ script, code = '' }) => script(code));
  const [first = {}] = environments;
  switch (runs) {
    case 'python':
      return linesOf(await run(['python3', join(HERE, 'several.py')], first, JSON.stringify([scripts, environments])));
    case 'node': {
      const command = [process.execPath, '--input-type=module', '--eval', severalInNode(scripts)] as const;
      // Node reads a file of authorities when it starts, and never again. All that name one name the same authorities, and
      // come first.
      const names = (one: Environment): boolean => 'NODE_EXTRA_CA_CERTS' in one;
      const batches = [environments.filter(names), environments.filter((one) => !names(one))].filter(
        (some) => some.length > 0,
      );
      const outcomes = batches.map(async (some) => linesOf(await run(command, some[0] ?? {}, JSON.stringify(some))));
      return (await Promise.all(outcomes)).flat();
    }
    case 'sh':
      return Promise.all(environments.map((one) => Promise.all(scripts.map((text) => run(['sh', '-c', text], one)))));
    case 'java': {
      const java = ['java', '-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-cp', 'jars:jars/*', 'Ask'] as const;
      return Promise.all(environments.map((one) => Promise.all(scripts.map((text) => run([...java, text], one)))));
    }
  }
}

const severalInNode = (bodies: readonly string[]): string => `
  import { text } from 'node:stream/consumers';
  const tell = console.log;
  // Some drivers say what they do.
  console.log = () => undefined;
  const programs = [${bodies.map((body) => `async () => { ${body} }`).join(', ')}];
  for (const environment of JSON.parse(await text(process.stdin))) {
    for (const name of Object.keys(process.env)) delete process.env[name];
    Object.assign(process.env, environment);
    const outcomes = [];
    for (const program of programs) {
      outcomes.push(await program().then((said) => ({ said: String(said) }), (error) => ({ error: String(error) })));
    }
    tell(JSON.stringify(outcomes));
  }
  // What failed may have left connections open.
  process.stdout.end(() => process.exit());`;

function linesOf(outcome: Outcome): readonly (readonly Outcome[])[] {
  if ('error' in outcome) throw new Error(outcome.error);
  return outcome.said
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as readonly Outcome[]);
}

async function run([command, ...args]: readonly [string, ...string[]], env: Environment, input = ''): Promise<Outcome> {
  const running = promisify(execFile)(command, args, { env, cwd: INSTALLED });
  running.child.stdin?.end(input);
  try {
    return { said: (await running).stdout };
  } catch (error) {
    return { error: String(error) };
  }
}
