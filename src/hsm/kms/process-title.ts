/*
 * Publishes the seal's health in the plugin's process title, which every local user can read with ps. The title
 * contains only HSM token names. It is not proof, because any process can set the same title.
 */

export interface SealHealth {
  /**
   * The HSM tokens that took no part in encrypting the server's stored keys. If there are any, the seal is degraded.
   */
  readonly missing: readonly string[];
  /** The HSM tokens that did not respond to their last call. */
  readonly unreachable: readonly string[];
}

/** Merges the health of all seals in the process for its title. A server has two seals during a migration. */
export class SealHealthAggregator {
  readonly #states = new Map<string, SealHealth>();
  readonly #onChange: (state: SealHealth) => void;

  constructor(onChange: (state: SealHealth) => void) {
    this.#onChange = onChange;
  }

  /**
   * Registers a seal.
   * @returns the function with which the seal reports its state, until it is removed.
   */
  add(id: string): (state: SealHealth) => void {
    this.#states.set(id, { missing: [], unreachable: [] });
    return (state) => {
      if (!this.#states.has(id)) return;
      this.#states.set(id, state);
      this.#publish();
    };
  }

  remove(id: string): void {
    if (this.#states.delete(id)) this.#publish();
  }

  #publish(): void {
    const states = [...this.#states.values()];
    const union = (select: (state: SealHealth) => readonly string[]): readonly string[] => [
      ...new Set(states.flatMap(select)),
    ];
    this.#onChange({ missing: union(({ missing }) => missing), unreachable: union(({ unreachable }) => unreachable) });
  }
}

const DEGRADED_PREFIX = 'degraded, stored without ';
const NO_RESPONSE_PREFIX = 'no answer from ';
/** The title overwrites the process's arguments, and cannot be longer than they are. */
const MAX_TITLE_LENGTH = 200;

/** @param program the path of the plugin's file. */
export function formatProcessTitle(program: string, { missing, unreachable }: SealHealth): string {
  const parts = [
    ...(missing.length === 0 ? [] : [`${DEGRADED_PREFIX}${missing.join(', ')}`]),
    ...(unreachable.length === 0 ? [] : [`${NO_RESPONSE_PREFIX}${unreachable.join(', ')}`]),
  ];
  const state = parts.length === 0 ? 'all tokens' : parts.join('; ');
  return `quorate-kms ${program}: ${state.replace(/\p{C}/gu, '?').slice(0, MAX_TITLE_LENGTH)}`;
}

/**
 * Parses the seal health from a process's command line (proc(5)). Returns undefined unless it runs the plugin
 * `program`.
 */
export function parseProcessTitle(commandLine: string, program: string): SealHealth | undefined {
  const start = `quorate-kms ${program}: `;
  if (!commandLine.startsWith(start)) return undefined;
  const parts = commandLine.slice(start.length).replace(/\0+$/, '').split('; ');
  const readNames = (prefix: string): readonly string[] =>
    parts.flatMap((part) => (part.startsWith(prefix) ? part.slice(prefix.length).split(', ') : []));
  return { missing: readNames(DEGRADED_PREFIX), unreachable: readNames(NO_RESPONSE_PREFIX) };
}
