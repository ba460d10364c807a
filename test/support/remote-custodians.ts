import { access, cp, mkdir, readdir, readFile, rename, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'vitest';
import {
  type CeremonyInvitation,
  deriveVerificationWords,
  parseCeremonyInvitation,
} from '../../src/ceremony-protocol/messages/invitation.ts';
import { buildCustodianReceiptFileName } from '../../src/custodian/joining/share-submission-journal.ts';
import { renderYaml } from '../../src/core/documents/yaml.ts';
import type { SimulatedCustodian } from '../../src/local-cluster/simulated-custodians.ts';
import { callPeer, leaderIndex, type LiveCluster, temporaryFolder } from './cluster.ts';
import { madeUpCustodians } from './custodians.ts';
import { formsOf, layDesk, rosterOf } from './desk.ts';
import { at } from './http.ts';
import { type Ended, quorate, type Running, startQuorate } from './quorate.ts';
import { writeNamespacePolicy } from './namespaces.ts';
import { ceremonyToken } from './quorum.ts';
import type { TestTerminal } from './terminal.ts';
import { asks, typeQuorate } from './typing.ts';
import { waitUntil } from './wait.ts';
import { parseRemoteScript } from '../../src/ceremony-protocol/scripts/remote-scripts.ts';
import { changesAccess } from '../../src/custodian/decision/decide-share-use.ts';
import { abbreviateScriptHash } from '../../src/custodian/decision/require-share-use.ts';

/** An administrator and custodians who are not in one room: each has a folder, a quorate.yaml and keys of their own. */

const CLUSTER = 'prod';

export interface Custodian extends Pick<SimulatedCustodian, 'name' | 'gnupgHome' | 'sshKeyFile'> {
  /** Where they work. */
  readonly home: string;
  /** In hexadecimal, and in a file of mode 0600. */
  readonly share: string;
  readonly shareFile: string;
}

interface Desk {
  /** The administrator's folder. */
  readonly desk: string;
  /** Where invitations and receipts lie. */
  readonly handover: string;
  readonly env?: Readonly<Record<string, string>>;
}

export interface Apart extends Desk {
  readonly live: LiveCluster;
  readonly people: readonly [Custodian, Custodian, Custodian];
  readonly crew: readonly SimulatedCustodian[];
}

/** Whose servers custodians reach. */
export interface OnWire {
  readonly live: Pick<LiveCluster, 'cluster'>;
}

interface LayOptions {
  readonly seal?: 'shamir' | 'recovery';
  /** Whose shares these are: a namespace, and what the server calls it. */
  readonly inside?: { readonly path: string; readonly id: string };
}

/**
 * Everybody's folders. The administrator's login has what ceremonies/init.yaml gives, and may issue tickets; for a
 * namespace also what the manual says.
 */
export async function layApart(live: LiveCluster, { seal = 'shamir', inside }: LayOptions = {}): Promise<Apart> {
  const base = await temporaryFolder();
  const [desk, handover] = [join(base, 'desk'), join(base, 'desk', 'handover')];
  await mkdir(handover, { recursive: true });
  const crew = await madeUpCustodians('Alice', 'Bo', 'Cleo');
  await mkdir(join(desk, 'keys'));
  for (const { name, pgpFile } of crew) await cp(pgpFile, join(desk, 'keys', `${name}.asc`));
  const cluster = inside === undefined ? CLUSTER : `${CLUSTER}/${inside.path}`;
  const clusterId = inside === undefined ? {} : { clusterId: inside.id };
  const plain = { ...rosterOf(live.shares, { cluster, ...clusterId, threshold: live.threshold }), seal };
  const shares = plain.shares.map((one, index) => ({
    ...one,
    holder: crew[index]?.name ?? '',
    pgp: crew[index]?.fingerprint ?? '',
    ssh: crew[index]?.sshFingerprint ?? '',
  }));
  const roster = { ...plain, shares };
  const described = {
    [CLUSTER]: {
      peers: addressesOf(live),
      ca: live.cluster.caFile,
      ...(inside === undefined ? { roster } : { namespaces: [{ path: inside.path, roster }] }),
    },
  };
  const people: Custodian[] = [];
  for (const [index, { name, gnupgHome, sshKeyFile }] of crew.entries()) {
    const home = join(base, name);
    await mkdir(home);
    await layDesk(home, described);
    const share = live.shares[index] ?? '';
    const shareFile = join(home, 'own.share');
    await writeFile(shareFile, `${share}\n`, { mode: 0o600 });
    people.push({ name, gnupgHome, sshKeyFile, home, share, shareFile });
  }
  const auth = { method: 'token-file', file: 'token' };
  await layDesk(desk, { [CLUSTER]: { ...described[CLUSTER], auth } }, { 'shortest-key-validity-days': 0 });
  await writeFile(join(desk, 'token'), await administratorToken(live, inside?.path), { mode: 0o600 });
  const [alice, bo, cleo] = people;
  if (alice === undefined || bo === undefined || cleo === undefined) throw new Error('three shares are wanted');
  return { live, desk, handover, people: [alice, bo, cleo], crew };
}

const addressesOf = ({ cluster }: LiveCluster): readonly { name: string; address: string }[] =>
  cluster.peers.map(({ name, address }) => ({ name, address }));

async function administratorToken(live: LiveCluster, namespace?: string): Promise<string> {
  await ceremonyToken(live);
  const inner = namespace === undefined ? [] : [await writeNamespacePolicy(live, namespace)];
  const body = { policies: ['ceremony', 'ceremony-tickets', ...inner], ttl: '1h' };
  const leader = (await leaderIndex(live.cluster)) ?? 0;
  const reply = await callPeer(live.cluster, leader, 'POST', 'auth/token/create', { token: live.rootToken, body });
  return at(reply.body, 'auth', 'client_token') as string;
}

/** The custodian reaches the peers under these addresses; with none, directly again. */
export async function reroute({ live }: OnWire, { home }: Custodian, addresses?: readonly string[]): Promise<void> {
  const config = await readFile(join(home, 'quorate.yaml'), 'utf8');
  let index = 0;
  const routed = config.replaceAll(/address: .*/g, () => {
    const direct = live.cluster.peers[index]?.address ?? '';
    index += 1;
    return `address: ${addresses?.[index - 1] ?? direct}`;
  });
  await writeFile(join(home, 'quorate.yaml'), routed);
}

/** A script in the administrator's folder. */
export async function writeScript(
  { desk }: Apart,
  name: string,
  script: Readonly<Record<string, unknown>>,
): Promise<void> {
  await writeFile(join(desk, name), renderYaml({ title: 'In a test', cluster: CLUSTER, ...script }));
}

const desks = new Map<string, TestTerminal>();

/** The administrator's `quorate ARGS --remote handover`, in a terminal. Asked whether custodians get tickets by hand, they confirm it. */
export function administrate({ desk, env = {} }: Desk, ...args: readonly string[]): TestTerminal {
  const terminal = typeQuorate([...args, '--remote', 'handover'], { cwd: desk, env });
  desks.set(desk, terminal);
  void terminal.waitFor(asks('Do they have their own credentials')).then(
    () => {
      terminal.enter('y');
    },
    // Most ceremonies do not ask.
    () => undefined,
  );
  return terminal;
}

const joinCommand = ({ name, sshKeyFile }: Custodian, invitation: string): readonly string[] => [
  ...['ceremony', 'join', invitation, '--as', name, '--key', sshKeyFile],
];

/** Where a custodian works: nobody else's token in a home folder counts. */
const machineOf = ({ home, gnupgHome }: Custodian) => ({ cwd: home, env: { GNUPGHOME: gnupgHome, HOME: home } });

/** A custodian's `quorate ceremony join`, in a terminal of their own, which asks what `args` do not say. */
export function joins(person: Custodian, invitation: string, ...args: readonly string[]): TestTerminal {
  return typeQuorate([...joinCommand(person, invitation), ...args], machineOf(person));
}

export interface Invited {
  readonly file: string;
  readonly invitation: CeremonyInvitation;
  readonly words: string;
}

/** The newest invitation for a step that is none of `seen`; it joins them. Fails when the ceremony ends without one. */
export async function invitationTo(
  { handover, desk }: Desk,
  step: string,
  seen: Set<string> = new Set(),
): Promise<Invited> {
  const terminal = desks.get(desk);
  let over = false;
  void terminal?.exit.then(() => {
    over = true;
  });
  const found = await waitUntil(`there is an invitation for ${step}`, async () => {
    const ended = over;
    const names = (await readdir(handover)).filter((one) => one.endsWith('.invitation') && one.includes(`-${step}-`));
    const dated = await Promise.all(
      names.map(async (name) => ({ file: join(handover, name), at: (await stat(join(handover, name))).mtimeMs })),
    );
    const [newest] = dated.filter(({ file }) => !seen.has(file)).sort((a, b) => b.at - a.at);
    if (newest === undefined && ended) throw new Error(`no invitation for ${step}:\n${terminal?.screen() ?? ''}`);
    return newest === undefined ? false : newest.file;
  });
  seen.add(found);
  const invitation = parseCeremonyInvitation(await readFile(found, 'utf8'));
  return { file: found, invitation, words: deriveVerificationWords(invitation).join(' ') };
}

/** Joins with all that has to be said, the own share in its file where none is named, and ends one way or the other. */
export function tryToJoin(
  person: Custodian,
  { file, words, invitation }: Invited,
  ...args: readonly string[]
): Promise<Ended> {
  return quorate([...joinCommand(person, file), ...saidBy(person, { words, invitation }, args)], machineOf(person));
}

/** The same in a process that can be killed. */
export function startToJoin(person: Custodian, { file, ...to }: Invited, ...args: readonly string[]): Running {
  return startQuorate([...joinCommand(person, file), ...saidBy(person, to, args)], machineOf(person));
}

function saidBy(
  { shareFile }: Custodian,
  { words, invitation }: Omit<Invited, 'file'>,
  args: readonly string[],
): readonly string[] {
  const isNamed = invitation.task.give === 'proof' || args.includes('--share-file');
  const accepted = changesAccess(parseRemoteScript(invitation.script))
    ? ['--accept-script', abbreviateScriptHash(invitation)]
    : [];
  return ['--words', words, ...accepted, ...(isNamed ? [] : ['--share-file', shareFile]), ...args];
}

/** Joins as `tryToJoin`, and gives. @returns the receipt's file. */
export async function joinWith(person: Custodian, to: Invited, ...args: readonly string[]): Promise<string> {
  const ended = await tryToJoin(person, to, ...args);
  expect(ended.status, ended.stderr).toBe(0);
  expectNothingOf(ended, person.share);
  return receiptOf(person, to.invitation);
}

/** The file of a custodian's receipt for an invitation. */
export async function receiptOf({ home, name }: Custodian, invitation: CeremonyInvitation): Promise<string> {
  const file = join(home, buildCustodianReceiptFileName(invitation, name));
  await access(file);
  return file;
}

/** Puts a receipt where the administrator looks, whole from the first moment: it is taken away when it is read. */
export async function handIn({ handover }: Desk, file: string, as = file.split('/').at(-1) ?? ''): Promise<void> {
  const onItsWay = join(handover, `${as}.coming`);
  await cp(file, onItsWay);
  await rename(onItsWay, join(handover, as));
}

/** No form of these shares was ever on the screen, or in what was said. */
export function expectNothingOf(said: TestTerminal | Ended, ...secrets: readonly string[]): void {
  const seen = 'raw' in said ? said.raw().toString('latin1') : said.stdout + said.stderr;
  for (const hex of secrets.filter((one) => one !== ''))
    for (const form of formsOf(hex)) expect(seen).not.toContain(form);
}
