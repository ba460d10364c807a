import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { parse } from 'yaml';
import { readCeremonyTemplate } from '../../../src/core/files/ceremony-templates.ts';
import type { ThrowawayCluster } from '../../../src/local-cluster/cluster.ts';
import type { SimulatedCustodian } from '../../../src/local-cluster/simulated-custodians.ts';
import { renderYaml } from '../../../src/core/documents/yaml.ts';
import { rotationTo } from '../../support/remote-rotation.ts';
import { type Apart, type Custodian, handIn, invitationTo, joinWith } from '../../support/remote-custodians.ts';
import { AUDIT_WRITES, initScriptText } from '../../support/ceremony.ts';
import { freshCluster, temporaryFolder } from '../../support/cluster.ts';
import { madeUpCustodians } from '../../support/custodians.ts';
import { lastRecord, layDesk } from '../../support/desk.ts';
import { pasteSnippet } from '../../support/paste-snippet.ts';
import { LAUNCHER, quorate } from '../../support/quorate.ts';
import { OPEN, standings } from '../../support/sealed.ts';
import { openTerminal, type TestTerminal } from '../../support/terminal.ts';
import { ticketFor } from '../../support/tickets.ts';
import { asks, typeQuorate } from '../../support/typing.ts';

/** Ceremonies that start at the administrator's terminal, where no custodian has their key. */

let cluster: ThrowawayCluster;
let crew: readonly SimulatedCustodian[];
let desk: { readonly desk: string; readonly handover: string; readonly env: Record<string, string> };
const people: Custodian[] = [];

beforeAll(async () => {
  const base = await temporaryFolder();
  [cluster, crew] = await Promise.all([freshCluster({ peers: 1 }), madeUpCustodians('Alice', 'Bo', 'Erin')]);
  desk = { desk: base, handover: join(base, 'handover'), env: { GNUPGHOME: crew[2]?.gnupgHome ?? '' } };
  const prod = { peers: cluster.peers.map(({ name, address }) => ({ name, address })), ca: cluster.caFile };
  const clusters = { prod: { ...prod, auth: { method: 'token' }, roster: 'prod.roster.yaml' } };
  await writeFile(join(base, 'quorate.yaml'), renderYaml({ clusters, policy: { 'shortest-key-validity-days': 0 } }));
  for (const { name, gnupgHome, sshKeyFile } of crew.slice(0, 2)) {
    const home = join(base, `at-${name}`);
    await mkdir(home);
    await layDesk(home, { prod });
    people.push({ name, gnupgHome, sshKeyFile, home, share: '', shareFile: '' });
  }
});

const start = (...args: readonly string[]): TestTerminal => typeQuorate(args, { cwd: desk.desk, env: desk.env });

/** The share that the running ceremony has issued to a custodian. */
async function findIssued({ name }: Custodian): Promise<string> {
  const { folder, lines } = await lastRecord(desk.desk);
  const issued = lines.findLast((line) => line.event === 'share.issued' && line.who === name);
  if (issued?.event !== 'share.issued') throw new Error(`${name} has no share`);
  return join(folder, issued.file);
}

const decrypt = async (person: Custodian, ...args: readonly string[]): Promise<string> => {
  const options = { cwd: person.home, env: { GNUPGHOME: person.gnupgHome } };
  const ended = await quorate(['custodian', 'decrypt', await findIssued(person), ...args], options);
  expect(ended.status, ended.stderr).toBe(0);
  return ended.stdout.trim();
};

async function proveOnOwnMachine(terminal: TestTerminal, person: Custodian): Promise<void> {
  await terminal.waitFor(asks(`${person.name}, where will you decrypt`));
  terminal.press('down', 'enter');
  await terminal.waitFor(asks('Proof printed by that command'));
  terminal.enter(await decrypt(person, '--proof'));
}

/** Chooses the last entry of the list, and pastes the command that is then printed into a shell. */
async function stopAndFollowHint(terminal: TestTerminal): Promise<TestTerminal> {
  terminal.press('up', 'enter');
  await terminal.exit;
  const [, command] = /own machines:\n(.*\\\n.*)/.exec(terminal.screen()) ?? [];
  if (command === undefined) throw new Error(`no command with --remote:\n${terminal.screen()}`);
  const env = { ...desk.env, QUORATE_NODE: process.execPath };
  const script = `quorate() { "$0" "$@"; }\n${command}`;
  const resumed = openTerminal('sh', ['-c', script, LAUNCHER], { cwd: desk.desk, env, columns: 80, rows: 300 });
  await resumed.waitFor('invitation  handover/');
  return resumed;
}

it('completes an init and, with the pasted login, a rotation', async () => {
  const [alice, bo] = people as [Custodian, Custodian];
  const rotation = rotationTo(crew.slice(0, 2));
  const template = parse((await readCeremonyTemplate('init')).text) as Record<string, { path: string }[]>;
  const writes = (template['first-writes'] ?? []).filter(({ path }) => !path.startsWith('sys/audit/'));
  const script = initScriptText(crew, {
    'cluster': 'prod',
    'custodians': rotation['custodians'],
    'first-writes': [...AUDIT_WRITES, ...writes],
    'ceremony-login': {
      'method': 'approle',
      'role': 'ceremony',
      'policies': ['ceremony', 'ceremony-tickets'],
      'secret-id-file': 'login.secret-id',
    },
  });
  await writeFile(join(desk.desk, 'init.yaml'), script);
  const seen = new Set<string>();
  const everyoneJoins = async (step: string, args: (person: Custodian) => Promise<string[]>): Promise<void> => {
    const invited = await invitationTo(desk, step, seen);
    for (const person of people) await handIn(desk, await joinWith(person, invited, ...(await args(person))));
  };
  const newShare = async (person: Custodian): Promise<string[]> => ['--share-file', await findIssued(person)];

  const init = start('init', 'init.yaml');
  expect(await init.waitFor(asks('Alice, where will you decrypt'))).toMatch(
    /new shares, a threshold of custodians\s+must\s+submit\s+them/,
  );
  for (const person of people) await proveOnOwnMachine(init, person);
  expect(await init.waitFor(asks('Share 1 of 2: who submits it'))).toContain(
    'Alice, Bo verified their share on another machine',
  );
  const resumedInit = await stopAndFollowHint(init);
  await everyoneJoins('unseal', newShare);
  expect((await resumedInit.exit).code, resumedInit.screen()).toBe(0);
  expect(await standings({ cluster })).toEqual([OPEN]);

  const config = join(desk.desk, 'quorate.yaml');
  await writeFile(config, pasteSnippet(await readFile(config, 'utf8'), resumedInit.screen()));
  const oldShare = ({ home }: Custodian): string[] => ['--share-file', join(home, 'old.share')];
  for (const person of people) await decrypt(person, '--output', join(person.home, 'old.share'));
  await writeFile(join(desk.desk, 'rotate.yaml'), renderYaml({ title: 'Rotation', cluster: 'prod', ...rotation }));

  const rotate = start('rotate-root-key', 'rotate.yaml', ...people.flatMap(oldShare));
  await proveOnOwnMachine(rotate, alice);
  await rotate.waitFor(asks('Bo, where will you decrypt'));
  const resumed = await stopAndFollowHint(rotate);
  await handIn(desk, await joinWith(bo, await invitationTo(desk, 'prove', seen)));
  const ticket = async (person: Custodian): Promise<string[]> => ['--ticket', await ticketFor(desk as Apart, person)];
  await everyoneJoins('verify', async (person) => [...(await newShare(person)), ...(await ticket(person))]);
  await resumed.waitFor(asks('Press enter when it is done'));
  await cluster.restart(0);
  resumed.press('enter');
  await everyoneJoins('cold', newShare);
  await everyoneJoins('retire', async (person) => [...oldShare(person), ...(await ticket(person))]);
  expect((await resumed.exit).code, resumed.screen()).toBe(0);
  expect(await readFile(join(desk.desk, 'prod.roster.yaml'), 'utf8')).toContain('generation: 2');
});
