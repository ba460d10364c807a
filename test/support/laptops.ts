import { copyFile, mkdir, readFile, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { expect } from 'vitest';
import { parse } from 'yaml';
import { renderYaml } from '../../src/core/documents/yaml.ts';
import type { ThrowawayCluster } from '../../src/local-cluster/cluster.ts';
import { PEER_FILES } from '../../src/local-cluster/cluster-files.ts';
import { temporaryFolder } from './cluster.ts';
import { madeUpCustodians } from './custodians.ts';
import { PROGRAM, quorate } from './quorate.ts';
import { FLAVOUR } from './server.ts';
import { openTerminal, type TestTerminal } from './terminal.ts';
import { asks } from './typing.ts';
import { LIMIT } from './wait.ts';

/** Custodians with quorate and no other program, each at an 80x24 terminal, and their administrator. */

const COLUMNS = 80;
const ROWS = 24;

export interface Machine {
  readonly cwd: string;
  readonly env: Readonly<Record<string, string>>;
}

export interface Laptop extends Machine {
  readonly name: string;
  readonly passphrase: string;
  /** The custodian's entry for scripts. */
  readonly entry: object;
}

export interface Company {
  readonly cluster: ThrowawayCluster;
  readonly desk: Machine;
  readonly handover: string;
  readonly laptops: readonly [Laptop, Laptop, Laptop];
}

export function startOn({ cwd, env }: Machine, ...args: readonly string[]): TestTerminal {
  return openTerminal(process.execPath, [...PROGRAM, ...args], { cwd, env, columns: COLUMNS, rows: ROWS });
}

async function prepareLaptop(base: string, name: string, keys: string): Promise<Laptop> {
  const cwd = join(base, name.replace(' ', '-'));
  await mkdir(join(cwd, 'Downloads'), { recursive: true });
  const machine = { cwd, env: { HOME: cwd, PATH: join(cwd, 'no-programs') } };
  const passphrase = `the passphrase of ${name}`;
  const file = join(cwd, 'passphrase');
  await writeFile(file, passphrase, { mode: 0o600 });
  const init = await quorate(
    ['custodian', 'init', '--name', name, '--passphrase-file', file, '--format', 'json'],
    machine,
  );
  expect(init.status, init.stderr).toBe(0);
  const { entry, publicFile } = JSON.parse(init.stdout) as { entry: object; publicFile: string };
  await copyFile(publicFile, join(keys, basename(publicFile)));
  return { ...machine, name, passphrase, entry };
}

/** Writes quorate.yaml, and init.yaml as the shipped template has it, for three custodians of whom two are needed. */
export async function prepareCompany(cluster: ThrowawayCluster): Promise<Company> {
  const base = await temporaryFolder();
  const [cwd, handover] = [join(base, 'desk'), join(base, 'desk', 'handover')];
  const keys = join(cwd, 'keys');
  await Promise.all([mkdir(keys, { recursive: true }), mkdir(handover, { recursive: true })]);
  const [[erin], ...laptops] = await Promise.all([
    madeUpCustodians('Erin'),
    prepareLaptop(base, 'Alice Example', keys),
    prepareLaptop(base, 'Bo Example', keys),
    prepareLaptop(base, 'Cleo Example', keys),
  ]);
  const template = await readFile(join(import.meta.dirname, '../../ceremonies/init.yaml'), 'utf8');
  const { 'first-writes': writes, ...defaults } = parse(template) as { 'first-writes': object[] };
  const audit = { path: 'sys/audit/file', data: { type: 'file', options: { file_path: PEER_FILES.audit } } };
  const script = {
    ...defaults,
    'shares': 3,
    'threshold': 2,
    'administrator': { name: 'Erin' },
    'custodians': laptops.map(({ entry }) => entry),
    'witnesses': [],
    'root-token': { pgp: { file: erin!.pgpFile, fingerprint: erin!.fingerprint } },
    'first-writes': FLAVOUR === 'vault' ? [audit, ...writes] : writes,
    'people': [],
  };
  await writeFile(join(cwd, 'init.yaml'), renderYaml(script));
  const company = { cluster, desk: { cwd, env: { GNUPGHOME: erin!.gnupgHome } }, handover, laptops };
  await writeConfig(company);
  await publishReviewedFiles(company, 'quorate.yaml', 'init.yaml');
  return company;
}

export async function writeConfig({ cluster, desk }: Company, auth?: object): Promise<void> {
  const peers = cluster.peers.map(({ name, address }) => ({ name, address }));
  const clusters = { 'prod-eu': { peers, ca: cluster.caFile, roster: 'roster.yaml', ...(auth && { auth }) } };
  await writeFile(
    join(desk.cwd, 'quorate.yaml'),
    renderYaml({ clusters, policy: { 'shortest-key-validity-days': 0 } }),
  );
}

/** Does what `git pull` does on each laptop. */
export async function publishReviewedFiles({ desk, laptops }: Company, ...names: readonly string[]): Promise<void> {
  for (const { cwd } of laptops) for (const name of names) await copyFile(join(desk.cwd, name), join(cwd, name));
}

const WORDS = /^ {2}words +(.+\n +.+)$/gm;

/** Returns the twelve words that a terminal showed last. */
export async function wordsOn(terminal: TestTerminal): Promise<string> {
  const screen = await terminal.waitFor(/^ {2}words +.+\n +.+\n/m);
  return ([...screen.matchAll(WORDS)].at(-1)?.[1] ?? '').split(/\s+/).slice(0, 12).join(' ');
}

/** Confirms the words, and accepts the script that a shortcut such as `quorate drill` has generated. */
export async function confirmWordsAndScript(terminal: TestTerminal, desk: TestTerminal): Promise<void> {
  await confirmWords(terminal, desk);
  await terminal.waitFor(asks('The script above is NOT one of your reviewed files'));
  terminal.enter('y');
}

/** Compares the words of both terminals, as on the telephone, and confirms them. */
async function confirmWords(terminal: TestTerminal, desk: TestTerminal): Promise<void> {
  await terminal.waitFor(asks('Does the administrator read the same words'));
  expect(await wordsOn(terminal)).toBe(await wordsOn(desk));
  terminal.enter('y');
}

export interface Attendance {
  /** The questions that were answered. */
  readonly prompts: readonly string[];
  readonly screen: string;
}

/** Agrees to every question of a join until it exits, and checks that each question fits on a screen with its context. */
export async function attend(terminal: TestTerminal, laptop: Laptop, desk: TestTerminal): Promise<Attendance> {
  const state: { code?: number } = {};
  void terminal.exit.then(({ code }) => (state.code = code));
  const prompts: string[] = [];
  let [answered, shown, deadline] = [-1, '', 0];
  while (state.code === undefined) {
    const screen = terminal.screen();
    if (screen !== shown || deadline === 0) [shown, deadline] = [screen, Date.now() + LIMIT];
    if (Date.now() > deadline) throw new Error(`${laptop.name} waits in vain:\n${screen}\n\n${desk.screen()}`);
    const lines = screen.split('\n');
    const question = lines.at(-1) ?? '';
    if (question.startsWith('? ') && lines.length > answered) {
      answered = lines.length;
      const heading = lines.findLastIndex((line) => line.startsWith('Step '));
      // An unreviewed script is shown in full, above the overview.
      const scriptEnd = lines.findLastIndex((line) => line.startsWith('  | '));
      expect(lines.length - Math.max(heading, scriptEnd, 0), screen).toBeLessThanOrEqual(ROWS);
      prompts.push(question);
      if (question.includes('same words')) await confirmWords(terminal, desk);
      else if (question.startsWith('? Passphrase of')) terminal.enter(laptop.passphrase);
      else if (/^\? (Send it\?|The script above is NOT)/.test(question)) terminal.enter('y');
      else throw new Error(`unexpected question:\n${screen}`);
    }
    await terminal.change(100);
  }
  const screen = terminal.screen();
  expect(state.code, `${screen}\n\n${desk.screen()}`).toBe(0);
  expect(screen.split('\n').filter((line) => line.length > COLUMNS)).toEqual([]);
  expect(terminal.raw().toString()).not.toContain(laptop.passphrase);
  return { prompts, screen };
}
