import { createHash } from 'node:crypto';
import { PassThrough } from 'node:stream';
import { beforeAll, describe, expect, it } from 'vitest';
import { COMMANDS, main } from '../../../src/main/command-table.ts';
import { assertNoSecretArguments } from '../../../src/cli/command-line/secret-arguments.ts';
import type { Command, CommandTableEntry } from '../../../src/cli/command.ts';
import { QuorateError } from '../../../src/core/errors.ts';

const bytes = createHash('sha512').update('a share').digest();
const share = bytes.subarray(0, 33);
const SECRETS = {
  'a share in hexadecimal': share.toString('hex'),
  'a share in base64': share.toString('base64'),
  'a token of Vault': `hvs.${bytes.subarray(0, 18).toString('base64url')}`,
  'a token of OpenBao': 's.Qm3xZ8rT1vKp7LwN2cYb5HdA',
};

/** What looks like a share and is none: commitments, names of keys and credentials. */
const PUBLIC = ['commitment', 'id', 'idempotency-key', 'index', 'key-id', 'run', 'signature'];

const commands = new Map<string, Command>();

beforeAll(async () => {
  const load = async (table: Readonly<Record<string, CommandTableEntry>>, before = ''): Promise<void> => {
    for (const [name, entry] of Object.entries(table)) {
      if (entry.load !== undefined) commands.set(`${before}${name}`, (await entry.load()).command);
      await load(entry.commands ?? {}, `${before}${name} `);
    }
  };
  await load(COMMANDS);
}, 120_000); // It loads every command.

function refusal(command: Command, args: readonly string[], values: Readonly<Record<string, unknown>>, others = 0) {
  try {
    assertNoSecretArguments(command, { args, values }, others);
    return undefined;
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error;
    return `${error.code} ${error.message} ${error.hint ?? ''}`;
  }
}

/** Everything that a command line prints, without line breaks. */
async function run(argv: readonly string[]): Promise<string> {
  const stream = new PassThrough().setEncoding('utf8') as unknown as NodeJS.ReadStream & NodeJS.WriteStream;
  const { signal } = new AbortController();
  await main(argv, { env: {}, cwd: '/nonexistent', stdin: stream, stdout: stream, stderr: stream, signal });
  return String(stream.read()).replaceAll(/\s+/g, ' ');
}

it('warns of a share in NAME=VALUE', async () => {
  expect(await run(['init', '--custodian', `Alice=${share.toString('hex')}`])).toContain("shell's history");
});

it('does not take a digest for a share when the command line has another error', async () => {
  const printed = await run(['ceremony', 'verify', '--head', bytes.subarray(0, 32).toString('hex'), '--unknown']);
  expect(printed).toContain('unknown option');
  expect(printed).not.toContain('history');
});

describe.each(Object.entries(SECRETS))('%s in the wrong place', (_name, secret) => {
  it('is refused by every option of every command, and not repeated', () => {
    const passed = new Set<string>();
    for (const command of commands.values()) {
      for (const [name, { value, repeat }] of Object.entries(command.options)) {
        if (value === undefined) continue;
        const said = refusal(command, [], { [name]: repeat === true ? ['x', secret] : secret });
        if (said === undefined) passed.add(name);
        else expect(said).toMatch(new RegExp(`^usage --${name}: `));
        expect(said ?? '').not.toContain(secret.slice(4, 16));
      }
    }
    expect([...passed].sort()).toEqual(PUBLIC);
  });

  it('is refused among the arguments, but for those of another program', () => {
    for (const command of commands.values()) expect(refusal(command, ['x', secret], {})).toMatch(/^usage .*history/);
    const passing = [...commands].filter(([, command]) => refusal(command, ['x', secret], {}, 1) === undefined);
    expect(passing.map(([name]) => name).sort()).toEqual([
      ...['completion', 'db exec', 'deploy kubernetes', 'deploy systemd', 'exec', 'node boot', 'secrets rotate'],
    ]);
  });

  it.each([
    'SECRET',
    'operator unseal SECRET',
    'unseal SECRET',
    'unseal -- SECRET',
    'unseal --share SECRET',
    'unseal --key=SECRET',
    'unseal -key=SECRET',
    'unseal --format SECRET',
    'unseal SECRET --help',
    'unseal --pin SECRET',
    '--config SECRET unseal',
    'custodian SECRET',
    'custodian decrypt -- SECRET',
    'status --cluster SECRET --cluster prod',
  ])('gets one warning about the history in: quorate %s', async (line) => {
    const printed = await run(line.replace('SECRET', secret).split(' '));
    expect(printed.match(/shell's history/g)).toHaveLength(1);
    expect(printed).not.toContain(secret.slice(4, 16));
  });
});

it.each([
  '/var/lib/containers/overlay/6f1ed002ab5595859014ebf0951522d9a1b2c3d4e5f60718293a4b5c6d7e8f90/merged/bao.hcl',
  `./${share.toString('hex')}`,
  '/srv/Ceremonies/Production/2027/Records/January',
  'vault-b.production-eu-west-1.example.com',
  's.production-eu-west-1',
  'database/creds/app/Qm3xZ8rT1vKp7LwN2cYb5HdA',
  'records/2027-01-12-rotate-root-key-6a1f0c2e',
])('%s is a name', (word) => {
  expect(refusal(commands.get('status')!, [word], { cluster: word })).toBeUndefined();
});

it('is no secret to be the id of a lease, which is as long as a share', () => {
  const lease = 'database/creds/read/iIXXZ9jXhyb06M6xNXZ2jaCe';
  for (const name of ['db revoke', 'db renew']) {
    const command = commands.get(name);
    if (command === undefined) throw new Error(`there is no ${name}`);
    expect(refusal(command, [lease], {})).toBeUndefined();
  }
});
