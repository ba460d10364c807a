/*
 * What a running plugin says of itself where everybody on the machine can read it, as other servers do: in its title,
 * which ps shows. Names of tokens, nothing else; and no proof, since any process may call itself so.
 */

export interface SealHealth {
  /** The tokens that what the server stored was encrypted without: the seal is degraded. */
  readonly missing: readonly string[];
  /** The tokens that did not answer when they were last asked. */
  readonly away: readonly string[];
}

/** The states of all seals of a process, for a server has two while it migrates, told as one. */
export class SealHealthRegistry {
  readonly #states = new Map<string, SealHealth>();
  readonly #tell: (state: SealHealth) => void;

  constructor(tell: (state: SealHealth) => void) {
    this.#tell = tell;
  }

  /** @returns what a seal tells its state by, until it is removed. */
  add(id: string): (state: SealHealth) => void {
    this.#states.set(id, { missing: [], away: [] });
    return (state) => {
      if (!this.#states.has(id)) return;
      this.#states.set(id, state);
      this.#tellAll();
    };
  }

  remove(id: string): void {
    if (this.#states.delete(id)) this.#tellAll();
  }

  #tellAll(): void {
    const all = [...this.#states.values()];
    const union = (of: (state: SealHealth) => readonly string[]): readonly string[] => [...new Set(all.flatMap(of))];
    this.#tell({ missing: union(({ missing }) => missing), away: union(({ away }) => away) });
  }
}

const MISSING = 'degraded, stored without ';
const AWAY = 'no answer from ';
/** The title takes the place of the arguments, and no more. */
const MAX_TITLE_LENGTH = 200;

/** @param program the file of the plugin. */
export function formatProcessTitle(program: string, { missing, away }: SealHealth): string {
  const parts = [
    ...(missing.length === 0 ? [] : [`${MISSING}${missing.join(', ')}`]),
    ...(away.length === 0 ? [] : [`${AWAY}${away.join(', ')}`]),
  ];
  const state = parts.length === 0 ? 'all tokens' : parts.join('; ');
  return `quorate-kms ${program}: ${state.replace(/\p{C}/gu, '?').slice(0, MAX_TITLE_LENGTH)}`;
}

/** The state in the command line of a process (proc(5)); undefined where it is not that of the plugin `program`. */
export function parseProcessTitle(commandLine: string, program: string): SealHealth | undefined {
  const start = `quorate-kms ${program}: `;
  if (!commandLine.startsWith(start)) return undefined;
  const parts = commandLine.slice(start.length).replace(/\0+$/, '').split('; ');
  const listed = (words: string): readonly string[] =>
    parts.flatMap((part) => (part.startsWith(words) ? part.slice(words.length).split(', ') : []));
  return { missing: listed(MISSING), away: listed(AWAY) };
}
