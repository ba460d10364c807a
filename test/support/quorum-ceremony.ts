import type { CeremonyOutcome, CeremonyEnvironment } from '../../src/ceremony/engine/engine.ts';
import type {
  ShareInput,
  ParticipantInteraction,
  SharePromptDetails,
} from '../../src/ceremony/people/participant-prompts.ts';
import type { Roster } from '../../src/ceremony-protocol/roster/schema.ts';
import { fingerprintShare, parseShare } from '../../src/ceremony-protocol/shares/share.ts';
import { renderYaml } from '../../src/core/documents/yaml.ts';
import { QuorateError } from '../../src/core/errors.ts';
import { Secret } from '../../src/core/secret.ts';
import type { Peer } from '../../src/vault/cluster/peer.ts';
import type { LiveCluster } from './cluster.ts';
import { type Sittings, sittings } from './ceremony-sessions.ts';

/** Ceremonies in which custodians give shares that the test has in clear. Also for programs outside of vitest. */

export const HOLDERS = ['Alice', 'Bo', 'Cleo', 'Dana', 'Eli'];

/** A roster of the cluster's shares, whose holders are `HOLDERS` in the server's order. */
export function rosterOf({ shares, threshold }: Pick<LiveCluster, 'shares' | 'threshold'>): Roster {
  return {
    cluster: 'test',
    generation: 1,
    threshold,
    seal: 'shamir',
    shares: shares.map((text, index) => {
      const share = parseShare(Secret.fromText(text));
      return {
        'holder': HOLDERS[index] ?? '',
        'x': share.x,
        'fingerprint': fingerprintShare(share),
        'status': 'proved',
        'proved-at': '2026-11-01T00:00:00.000Z',
      };
    }),
  };
}

/** Gives these shares one after the other, then no more; a function is called before it gives what it returns. */
export type Giver = string | (() => Promise<string>);

export interface QuorumOptions {
  /** Where the records go. */
  readonly folder: string;
  /** Told the folder as soon as there is one. */
  readonly onFolder?: (folder: string) => void;
  /** Asked for each line of the record, before it is written. */
  readonly now?: () => Date;
  readonly peers: readonly Peer[];
  readonly token: string;
  /** The script's own entries, with its kind. */
  readonly script: Readonly<Record<string, unknown>>;
  readonly givers?: readonly Giver[];
  readonly people?: Partial<ParticipantInteraction>;
  readonly setting?: Partial<CeremonyEnvironment>;
}

export interface QuorumCeremony extends Pick<Sittings, 'folder' | 'start'> {
  readonly said: readonly string[];
  readonly asked: readonly SharePromptDetails[];
  readonly refused: readonly string[];
  resume(givers?: readonly Giver[], folder?: string): Promise<CeremonyOutcome>;
}

/** A ceremony that can be started, and resumed in the folder that it made. */
export function prepareQuorum(options: QuorumOptions): QuorumCeremony {
  const said: string[] = [];
  const asked: SharePromptDetails[] = [];
  const refused: string[] = [];
  let queue: Giver[] = [...(options.givers ?? [])];

  const people: ParticipantInteraction = {
    say: (line) => said.push(line),
    progress: (_title, work) => work(() => undefined),
    async nextShare(request): Promise<ShareInput | null> {
      asked.push(request);
      const giver = queue.shift();
      if (giver === undefined) return null;
      return { text: Secret.fromText(typeof giver === 'string' ? giver : await giver()) };
    },
    refused: (error) => {
      refused.push(error.code);
      return Promise.resolve();
    },
    prove: () => Promise.reject(new Error('nothing is issued')),
    decrypt: () => Promise.reject(new Error('nothing is decrypted')),
    newPassword: () => Promise.reject(new Error('no password')),
    password: () => Promise.reject(new Error('no password')),
    act: () => Promise.resolve({}),
    acceptException: () => Promise.resolve(false),
    foreignProgress: () => Promise.resolve('go on'),
    ...options.people,
  };
  const noKeys = (): Promise<never> => Promise.reject(new QuorateError('bug', 'no keys here'));
  const setting = () => ({
    cluster: { name: 'test', peers: options.peers },
    people,
    tools: {
      now: options.now ?? (() => new Date()),
      checkPublicKey: noKeys,
      discardedKey: noKeys,
      encryptToKey: noKeys,
    },
    login: (peer: Peer) => {
      const token = Secret.fromText(options.token);
      const session = peer.session(token);
      token.wipe();
      return Promise.resolve(session);
    },
    ...options.setting,
  });
  const script = renderYaml({ title: 'In a test', cluster: 'test', ...options.script });
  const sitting = sittings({ base: options.folder, script, setting, onFolder: options.onFolder });
  return {
    get folder() {
      return sitting.folder;
    },
    said,
    asked,
    refused,
    start: () => sitting.start(),
    resume(givers = [], from = sitting.folder) {
      queue = [...givers];
      return sitting.resume(from);
    },
  };
}
