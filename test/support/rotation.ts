import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { CeremonyOutcome, CeremonyEnvironment } from '../../src/ceremony/engine/engine.ts';
import type { ParticipantInteraction, SharePromptDetails } from '../../src/ceremony/people/participant-prompts.ts';
import { parseRoster } from '../../src/ceremony-protocol/roster/roster.ts';
import type { Roster } from '../../src/ceremony-protocol/roster/schema.ts';
import { fingerprintShare, parseShare, type Share } from '../../src/ceremony-protocol/shares/share.ts';
import { DEFAULT_CEREMONY_POLICY } from '../../src/cli/connect-cluster.ts';
import { renderYaml } from '../../src/core/documents/yaml.ts';
import type { QuorateError } from '../../src/core/errors.ts';
import { openPgp } from '../../src/core/openpgp/keys.ts';
import { loadExternalPrograms } from '../../src/core/programs/external-programs.ts';
import type { SimulatedCustodian } from '../../src/local-cluster/simulated-custodians.ts';
import { Secret } from '../../src/core/secret.ts';
import type { Peer } from '../../src/vault/cluster/peer.ts';
import { unwrapResponseData } from '../../src/vault/responses/parse.ts';
import { peersOf } from './ceremony.ts';
import { PAPER_KEYS, readMessage } from './quorum-people.ts';
import { QuorumServers } from './quorum-server.ts';
import {
  callPeer,
  leaderIndex,
  type LiveCluster,
  reseal,
  temporaryFolder,
  unsealAll,
  waitForVoters,
} from './cluster.ts';
import { at } from './http.ts';
import { lockStoreAnswers } from './kv.ts';
import { FLAVOUR, PATHS } from './server.ts';
import { sittings } from './ceremony-sessions.ts';

export const share = (hex: string, single = false): Share => parseShare(Secret.fromText(hex), { single });

/** Who holds which shares: each set by its holder, in hexadecimal. */
type Shares = ReadonlyMap<string, string>;

/** Mounts the KV store that has the ceremony lock. */
export async function mountLockStore(live: LiveCluster): Promise<void> {
  await callPeer(live.cluster, (await leaderIndex(live.cluster)) ?? 0, 'POST', 'sys/mounts/quorate', {
    token: live.rootToken,
    body: { type: 'kv', options: { version: '2' } },
  });
  await lockStoreAnswers(live);
}

/** A roster of shares in clear, as a test has them. */
export async function rosterOf(live: LiveCluster, holders: readonly string[]): Promise<Roster> {
  const { body } = await callPeer(live.cluster, 0, 'GET', 'sys/seal-status');
  await mountLockStore(live);
  return {
    'cluster': 'test',
    'cluster-id': String(at(body, 'cluster_id')),
    'generation': 1,
    'threshold': live.threshold,
    'seal': at(body, 'recovery_seal') === true ? 'recovery' : 'shamir',
    'shares': live.shares.map((hex, index) => {
      const { x, ...rest } = share(hex, live.shares.length === 1);
      return {
        'holder': holders[index] ?? `Holder ${index + 1}`,
        x,
        'fingerprint': fingerprintShare({ x, ...rest }),
        'status': 'proved' as const,
        'proved-at': '2026-01-01T00:00:00.000Z',
      };
    }),
    'previous': [],
  };
}

export interface RotationTest {
  readonly live: LiveCluster | QuorumServers;
  readonly script: Readonly<Record<string, unknown>> & { readonly ceremony: string };
  /** Custodians of the new shares, with keys. */
  readonly crew?: readonly Pick<SimulatedCustodian, 'name' | 'gnupgHome'>[];
  readonly roster: Roster;
  readonly peers?: readonly Peer[];
  /** Called before a share is given; may return what is given instead. `number` counts from 1 in this sitting. */
  readonly onShare?: (request: SharePromptDetails, number: number, text: string) => Promise<string | null | undefined>;
  readonly onProve?: (holder: string) => Promise<void>;
  /** What people do by hand; by default nothing. */
  readonly onAct?: (say: string) => Promise<void>;
  readonly people?: Partial<ParticipantInteraction>;
  readonly setting?: Partial<CeremonyEnvironment>;
  readonly now?: () => Date;
  /** A record that is there already, to be resumed, and the new shares that its people have. */
  readonly begun?: { readonly folder: string; readonly newShares: Shares };
}

export interface RotationCeremony {
  readonly folder: string;
  readonly said: readonly string[];
  readonly refused: readonly QuorateError[];
  start(): Promise<CeremonyOutcome>;
  resume(): Promise<CeremonyOutcome>;
  /** The new shares in hexadecimal, as their holders decrypted them. */
  newShares(): Shares;
  roster(): Promise<Roster>;
}

/** A ceremony with people who know their old shares, decrypt their new ones with gpg, and remember them. */
export async function prepareRotation(test: RotationTest): Promise<RotationCeremony> {
  const { live } = test;
  const [programs, scriptFolder] = await Promise.all([loadExternalPrograms(process.env), temporaryFolder()]);
  const isReal = !(live instanceof QuorumServers);
  const { signal } = new AbortController();
  const oldShares = new Map(
    test.roster.shares.map(({ holder, x }) => [holder, live.shares.find((hex) => hexX(hex, live) === x) ?? '']),
  );
  const fresh = new Map<string, string>(test.begun?.newShares);
  const said: string[] = [];
  const refused: QuorateError[] = [];
  let number = 0;

  const people = (): ParticipantInteraction => {
    number = 0;
    return {
      say: (line) => said.push(line),
      progress: (title, work) => {
        said.push(title);
        return work(() => undefined);
      },
      async nextShare(request) {
        const wantsNew = request.isNew === true;
        const set = wantsNew ? fresh : oldShares;
        const who = [...set.keys()].find((name) => !request.present.includes(name));
        if (who === undefined) return null;
        number += 1;
        const own = set.get(who) ?? '';
        const text = await test.onShare?.(request, number, own);
        if (text === null) return null;
        return { text: Secret.fromText(text ?? own), ...(text === undefined ? { who } : {}) };
      },
      refused: (error) => {
        refused.push(error);
        return refused.length > 20 ? Promise.reject(error) : Promise.resolve();
      },
      async prove({ holder, ciphertext, single }) {
        await test.onProve?.(holder);
        const person = test.crew?.find(({ name }) => name === holder);
        if (person === undefined) throw new Error(`nobody is called ${holder}`);
        const text = isReal
          ? await programs.gpg.decrypt(ciphertext, { home: person.gnupgHome, signal })
          : readMessage(ciphertext);
        const parsed = parseShare(text, { single });
        fresh.set(holder, text.exposeText());
        return { x: parsed.x, ...fingerprintShare(parsed), how: 'decrypted in a test' };
      },
      decrypt: () => Promise.reject(new Error('there is nothing to decrypt')),
      newPassword: () => Promise.reject(new Error('there is no password')),
      password: () => Promise.reject(new Error('there is no password')),
      async act({ say, fields }) {
        said.push(say);
        await test.onAct?.(say);
        return Object.fromEntries(fields.map((field) => [field, 'done']));
      },
      acceptException: () => Promise.resolve(true),
      foreignProgress: () => Promise.resolve('reset'),
      ...test.people,
    };
  };
  const setting = () => ({
    cluster: { name: 'test', peers: test.peers ?? (isReal ? peersOf(live.cluster) : live.peers) },
    people: people(),
    policy: { ...DEFAULT_CEREMONY_POLICY, 'shortest-key-validity-days': 0 },
    tools: {
      now: test.now ?? (() => new Date()),
      ...(isReal ? openPgp : PAPER_KEYS),
    },
    login: (peer: Peer) => Promise.resolve(peer.session(Secret.fromText(live.rootToken))),
    roster: test.roster,
    ...test.setting,
  });
  const script = renderYaml({ title: 'A test', cluster: 'test', ...test.script });
  const sitting = sittings({ base: scriptFolder, script, setting, begun: test.begun?.folder });
  return {
    get folder() {
      return sitting.folder ?? '';
    },
    said,
    refused,
    start: () => sitting.start(),
    resume: () => sitting.resume(),
    newShares: () => fresh,
    roster: async () => parseRoster(await readFile(join(sitting.folder ?? '', 'roster.yaml'), 'utf8'), 'roster.yaml'),
  };
}

function hexX(hex: string, live: Pick<LiveCluster, 'shares'>): string {
  return live.shares.length === 1 ? '00' : hex.slice(-2);
}

/** Whether nothing is under way on any peer that runs. */
export async function underWay(live: LiveCluster, path = `${PATHS.rotateRoot}/init`): Promise<readonly string[]> {
  const found: string[] = [];
  for (const [index, peer] of live.cluster.peers.entries()) {
    if (peer.pid === undefined) continue;
    const { body } = await callPeer(live.cluster, index, 'GET', path, { token: live.rootToken });
    // A standby of Vault holds no operation, and answers for the active node.
    if (FLAVOUR === 'vault' && index !== (await leaderIndex(live.cluster))) continue;
    if (at(unwrapResponseData(body), 'started') === true) found.push(peer.name);
  }
  return found;
}

/** Restarts every peer and opens all with `set`; before that, `dead` is refused by the first. */
export async function opensCold(
  live: LiveCluster,
  set: { readonly shares: readonly string[]; readonly threshold: number },
  dead?: { readonly shares: readonly string[] },
): Promise<void> {
  await reseal(live);
  if (dead !== undefined) {
    const statuses: number[] = [];
    for (const key of dead.shares.slice(0, set.threshold)) {
      statuses.push((await callPeer(live.cluster, 0, 'PUT', 'sys/unseal', { body: { key } })).status);
    }
    if (statuses.at(-1) !== 400) throw new Error(`the dead shares were answered ${statuses.join(', ')}`);
  }
  await unsealAll({ ...live, ...set });
  await waitForVoters(live);
}

/** The peers of the cluster that one is told to restart, restarted. */
export function restarting(live: LiveCluster): (say: string) => Promise<void> {
  return async (say) => {
    const name = /Restart the server of (\S+),/.exec(say)?.[1];
    const index = live.cluster.peers.findIndex((peer) => peer.name === name);
    if (index >= 0) await live.cluster.restart(index);
  };
}

/** The script of a rotation to these people. */
export function rotationScript(
  crew: readonly Pick<SimulatedCustodian, 'name' | 'pgpFile' | 'fingerprint'>[],
  threshold: number,
  ceremony = 'rotate-root-key',
): RotationTest['script'] {
  return {
    ceremony,
    shares: crew.length,
    threshold,
    custodians: crew.map(({ name, pgpFile, fingerprint }) => ({ name, pgp: { file: pgpFile, fingerprint } })),
  };
}
