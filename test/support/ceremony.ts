import { QuorateError } from '../../src/core/errors.ts';
import { join } from 'node:path';
import type { CeremonyEnvironment } from '../../src/ceremony/engine/engine.ts';
import { getIssuedSharePath } from '../../src/ceremony/kinds/init/initialise.ts';
import type { InitScript } from '../../src/ceremony-protocol/scripts/init.ts';
import type { ParticipantInteraction } from '../../src/ceremony/people/participant-prompts.ts';
import { renderYaml } from '../../src/core/documents/yaml.ts';
import { openPgp } from '../../src/core/openpgp/keys.ts';
import type { GpgCli } from '../../src/core/programs/gpg.ts';
import { loadExternalPrograms } from '../../src/core/programs/external-programs.ts';
import type { ThrowawayCluster } from '../../src/local-cluster/cluster.ts';
import type { SimulatedCustodian } from '../../src/local-cluster/simulated-custodians.ts';
import { createSimulatedParticipants } from '../../src/rehearsal/simulated-participants.ts';
import { connectPeer } from '../../src/vault/cluster/connect-peer.ts';
import { PAPER_KEYS, readMessage } from './quorum-people.ts';
import { FLAVOUR, PATHS } from './server.ts';
import { type Sittings, sittings } from './ceremony-sessions.ts';
import type { Peer } from '../../src/vault/cluster/peer.ts';

/** Whoever is in a ceremony of the tests: the last holds the key of the root token, all before are custodians. */
export type Crew = readonly Pick<SimulatedCustodian, 'name' | 'gnupgHome' | 'pgpFile' | 'fingerprint'>[];

export const CEREMONY_POLICY = `path "${PATHS.rotateRoot}/*" { capabilities = ["create", "read", "update", "delete"] }
path "${PATHS.rotateRecovery}/*" { capabilities = ["create", "read", "update", "delete"] }
path "${PATHS.generateRoot}/*" { capabilities = ["create", "read", "update", "delete"] }
path "auth/token/accessors" { capabilities = ["list", "sudo"] }
path "auth/token/accessors/" { capabilities = ["list", "sudo"] }
path "auth/token/lookup-accessor" { capabilities = ["create", "update"] }
path "sys/audit" { capabilities = ["read", "sudo"] }
path "sys/audit-hash/*" { capabilities = ["create", "update"] }
`;

/** The first writes that give a cluster its audit device. OpenBao has one in its configuration. */
export const AUDIT_WRITES =
  FLAVOUR === 'vault' ? [{ path: 'sys/audit/file', data: { type: 'file', options: { file_path: 'audit.log' } } }] : [];

/** An init script as a plain object; `changes` replace its top-level entries (undefined takes one out). */
export function initScriptText(crew: Crew, changes: Readonly<Record<string, unknown>> = {}): string {
  const custodians = crew.slice(0, -1);
  const root = crew.at(-1);
  if (root === undefined) throw new Error('nobody holds the key of the root token');
  const pgp = ({ pgpFile, fingerprint }: Crew[number]) => ({ file: pgpFile, fingerprint });
  return renderYaml({
    'ceremony': 'init',
    'title': 'Init in a test',
    'cluster': 'test',
    'shares': custodians.length,
    'threshold': Math.min(2, custodians.length),
    'custodians': custodians.map((one) => ({ name: one.name, pgp: pgp(one) })),
    'root-token': { pgp: pgp(root) },
    'first-writes': [
      ...AUDIT_WRITES,
      { path: 'sys/auth/approle', data: { type: 'approle' } },
      { path: 'sys/policies/acl/ceremony', data: { policy: CEREMONY_POLICY } },
    ],
    'ceremony-login': {
      'method': 'approle',
      'role': 'ceremony',
      'policies': ['ceremony'],
      'secret-id-file': 'login.secret-id',
    },
    ...changes,
  });
}

interface CeremonyOptions {
  /** Where script, secret id and records go. */
  readonly folder: string;
  readonly peers: readonly Peer[];
  readonly crew: Crew;
  /** Whether its keys are those of `quorum-people.ts`. */
  readonly onPaper?: boolean;
  readonly script: string;
  /** Instead of what the made-up people do. */
  readonly people?: Partial<ParticipantInteraction>;
  readonly setting?: Partial<CeremonyEnvironment>;
  /** Told the folder as soon as there is one. */
  readonly onFolder?: (folder: string) => void;
  /** Asked for each line of the record, before it is written. */
  readonly now?: () => Date;
}

export interface TestCeremony extends Sittings {
  readonly said: readonly string[];
}

export async function prepareCeremony(options: CeremonyOptions): Promise<TestCeremony> {
  const programs = await loadExternalPrograms(process.env);
  const said: string[] = [];
  const tools = { now: options.now ?? (() => new Date()), ...(options.onPaper === true ? PAPER_KEYS : openPgp) };
  const gpg: GpgCli =
    options.onPaper === true
      ? { ...programs.gpg, decrypt: (message) => Promise.resolve(readMessage(message)) }
      : programs.gpg;
  const setting = (loaded: object) => {
    const script = loaded as InitScript;
    const { signal } = new AbortController();
    const people = createSimulatedParticipants({
      everybody: options.crew as readonly SimulatedCustodian[],
      gpg,
      signal,
      say: (line) => said.push(line),
      progress: (title, work) => {
        said.push(title);
        return work(() => undefined);
      },
      givers: () =>
        script.custodians.slice(0, script.threshold).map(({ name }) => ({
          name,
          shareFile: join(sitting.folder ?? '', getIssuedSharePath(script, name)),
        })),
    });
    return {
      cluster: { name: 'test', peers: options.peers },
      people: { ...people, ...options.people },
      tools,
      signal,
      login: () => Promise.reject(new QuorateError('token-missing', 'this test has no login')),
      ...options.setting,
    };
  };
  const { folder: base, script: text, onFolder } = options;
  const sitting: Sittings = sittings({ base, script: text, setting, onFolder });
  return {
    get folder() {
      return sitting.folder;
    },
    said,
    start: () => sitting.start(),
    resume: (from) => sitting.resume(from),
  };
}

/** The peers of a cluster, as quorate speaks to them; `proxy` stands in front of one, by default of the first. */
export function peersOf(cluster: ThrowawayCluster, proxy?: { readonly address: string }, behind = 0): readonly Peer[] {
  return cluster.peers.map(({ name, address }, index) =>
    connectPeer({ name, address: (index === behind ? proxy?.address : undefined) ?? address, ca: cluster.caFile }),
  );
}
