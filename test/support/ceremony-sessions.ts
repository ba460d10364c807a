import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import {
  type CeremonyOutcome,
  type CeremonyEnvironment,
  resumeCeremony,
  startCeremony,
} from '../../src/ceremony/engine/engine.ts';
import { type LoadedCeremonyScript, loadCeremonyScript } from '../../src/ceremony/engine/load-ceremony-script.ts';
import { DEFAULT_CEREMONY_POLICY } from '../../src/cli/connect-cluster.ts';

interface Options {
  /** Where records go, and where the files are that the script names. */
  readonly base: string;
  readonly script: string;
  /** Who and what is there, asked for each session. */
  readonly setting: (
    script: LoadedCeremonyScript['script'],
  ) => Pick<CeremonyEnvironment, 'cluster' | 'people' | 'tools' | 'login'> & Partial<CeremonyEnvironment>;
  /** A record that is there already. */
  readonly begun?: string | undefined;
  /** Told the folder as soon as there is one. */
  readonly onFolder?: ((folder: string) => void) | undefined;
}

/** A ceremony that can be started, and resumed in the folder that it made. Also for programs outside of vitest. */
export interface Sittings {
  readonly folder: string | undefined;
  start(): Promise<CeremonyOutcome>;
  resume(folder?: string): Promise<CeremonyOutcome>;
}

export function sittings({ base, script, begun, onFolder, ...options }: Options): Sittings {
  let folder = begun;
  const enter = (place: string): void => {
    folder = place;
    onFolder?.(place);
  };
  const setting = (loaded: LoadedCeremonyScript): CeremonyEnvironment => ({
    policy: { ...DEFAULT_CEREMONY_POLICY },
    signal: new AbortController().signal,
    scriptFolder: base,
    quorate: { version: '0.0.0', build: 'source' },
    accepted: new Map(),
    ...options.setting(loaded.script),
  });
  return {
    get folder() {
      return folder;
    },
    async start() {
      const loaded = await loadCeremonyScript(script, 'script.yaml');
      const place = { records: join(base, 'records'), scriptFile: 'script.yaml', rehearsal: false, onFolder: enter };
      return startCeremony(loaded, setting(loaded), place);
    },
    async resume(from = folder) {
      if (from === undefined) throw new Error('there is nothing to resume');
      enter(from);
      const loaded = await loadCeremonyScript(await readFile(join(from, 'script.yaml'), 'utf8'), 'script.yaml');
      return resumeCeremony(loaded, setting(loaded), from);
    },
  };
}
