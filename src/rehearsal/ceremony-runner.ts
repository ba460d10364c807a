import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { type CeremonyEnvironment, startCeremony } from '../ceremony/engine/engine.ts';
import { ROLE_ID_FILE } from '../ceremony-protocol/scripts/auth-method-schema.ts';
import { loadCeremonyScript } from '../ceremony/engine/load-ceremony-script.ts';
import type { ParticipantInteraction } from '../ceremony/people/participant-prompts.ts';
import { loadRoster } from '../ceremony-protocol/roster/roster.ts';
import { omitUndefined } from '../core/omit-undefined.ts';
import { readTextFile } from '../core/files/files.ts';
import type { ExternalPrograms } from '../core/programs/external-programs.ts';
import type { Peer, PeerSession } from '../vault/cluster/peer.ts';
import type { ThrowawayCluster } from '../local-cluster/cluster.ts';
import type { SimulatedCustodian } from '../local-cluster/simulated-custodians.ts';
import { type SealMigrationStanzas, withSimulatedOperator } from './simulated-operator.ts';
import { type CustodianWithShareFile, createSimulatedParticipants } from './simulated-participants.ts';
import { REHEARSAL_CLUSTER } from './render-ceremony-scripts.ts';
import { createTemporaryServers } from '../ceremony/snapshot/start-temporary-server.ts';
import { ROSTER_FILE } from '../record/folder.ts';

export const SECRET_ID_FILE = 'ceremony-login.secret-id';

export interface RehearsalRunnerOptions extends Pick<CeremonyEnvironment, 'tools' | 'policy' | 'quorate' | 'signal'> {
  /** The folder for all files of the rehearsal. */
  readonly directory: string;
  readonly programs: ExternalPrograms;
  /** Logs in with the AppRole that the init created. */
  readonly login: (
    peer: Peer,
    files: { readonly roleId: string; readonly secretIdFile: string },
  ) => Promise<PeerSession>;
  readonly say: (line: string) => void;
  readonly progress: ParticipantInteraction['progress'];
  /**
   * Returns an interaction that replaces the simulated participants. `homes` has each custodian's GnuPG home, by name.
   */
  readonly play?: (homes: ReadonlyMap<string, string>) => ParticipantInteraction;
}

/** The options that come from the command's context, and not from the rehearsal. */
export type RehearsalRunnerDependencies = Pick<
  RehearsalRunnerOptions,
  'programs' | 'tools' | 'policy' | 'login' | 'quorate' | 'progress'
>;

interface ScriptRunOptions {
  /** The script only prepares the cluster for the user's script, so it does not prompt the user. */
  readonly isPreparation?: boolean;
  /** The custodians submit no shares when the new shares are to be verified, which interrupts the ceremony. */
  readonly breaksOff?: boolean;
  readonly stanzas?: SealMigrationStanzas | undefined;
}

/** Runs ceremonies in sequence on a temporary cluster, and tracks which custodian holds which share. */
export class RehearsalRunner {
  /** The custodians of the current shares, and their roster. Empty before the init. */
  holders: readonly CustodianWithShareFile[] = [];
  roster = '';
  /** The folders of the records so far, the init's first. */
  readonly records: string[] = [];
  readonly #options: RehearsalRunnerOptions;
  readonly #cluster: ThrowawayCluster;
  readonly #peers: readonly Peer[];
  readonly #participants: readonly SimulatedCustodian[];

  constructor(
    options: RehearsalRunnerOptions,
    cluster: ThrowawayCluster,
    peers: readonly Peer[],
    participants: readonly SimulatedCustodian[],
  ) {
    this.#options = options;
    this.#cluster = cluster;
    this.#peers = peers;
    this.#participants = participants;
  }

  /** Returns the AppRole credentials that the init created. */
  async readLogin(): Promise<{ readonly roleId: string; readonly secretIdFile: string }> {
    const { directory } = this.#options;
    const roleId = (await readTextFile(join(this.records[0] ?? directory, ROLE_ID_FILE))).trim();
    return { roleId, secretIdFile: join(directory, SECRET_ID_FILE) };
  }

  async login(peer: Peer): Promise<PeerSession> {
    return this.#options.login(peer, await this.readLogin());
  }

  /**
   * Writes the script beside the records and runs it.
   * @returns the folder of its record.
   * @throws as `startCeremony`.
   */
  async perform(
    text: string,
    { isPreparation = false, breaksOff = false, stanzas }: ScriptRunOptions = {},
  ): Promise<string> {
    const { directory, say, play, programs } = this.#options;
    const loaded = await loadCeremonyScript(text, 'the script of the rehearsal');
    const scriptFile = `${loaded.kind.name}.yaml`;
    await writeFile(join(directory, scriptFile), text, { flag: 'wx', mode: 0o600 });
    const everybody = this.#participants;
    const issued: CustodianWithShareFile[] = [];
    const interaction =
      (isPreparation ? undefined : play?.(new Map(everybody.map(({ name, gnupgHome }) => [name, gnupgHome])))) ??
      createSimulatedParticipants({
        ...this.#options,
        everybody,
        gpg: programs.gpg,
        givers: ({ isNew = false }) =>
          isNew && breaksOff ? [] : isNew || this.holders.length === 0 ? issued : this.holders,
      });
    const prove: ParticipantInteraction['prove'] = (share) => {
      issued.push({ name: share.holder, shareFile: resolve(this.records.at(-1) ?? directory, share.file) });
      return interaction.prove(share);
    };
    const environment: CeremonyEnvironment = {
      ...this.#options,
      cluster: { name: REHEARSAL_CLUSTER, peers: this.#peers },
      people: withSimulatedOperator({ ...interaction, prove }, this.#cluster, stanzas),
      scriptFolder: directory,
      login: (peer) => this.login(peer),
      temporaryServers: createTemporaryServers({
        ...programs,
        env: { TMPDIR: directory },
        signal: this.#options.signal,
      }),
      accepted: new Map(),
      ...omitUndefined({ roster: this.roster === '' ? undefined : await loadRoster(this.roster) }),
      onStep: (number, step, steps) => {
        say(`  ${number}/${steps}  ${step.title}`);
      },
    };
    const onFolder = (recordFolder: string): void => {
      this.records.push(recordFolder);
    };
    const records = join(directory, 'records');
    const { folder } = await startCeremony(loaded, environment, { records, scriptFile, rehearsal: true, onFolder });
    if (issued.length > 0) this.holders = issued;
    if (existsSync(join(folder, ROSTER_FILE))) this.roster = join(folder, ROSTER_FILE);
    return folder;
  }
}
