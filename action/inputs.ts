/** The inputs that say which secrets `quorate exec` gets, one value a line. Each is an option of the same name. */
export const SECRET_INPUTS = [
  'db',
  'kv',
  'kv-file',
  'env-file',
  'cert',
  'ssh',
  'transit',
  'kubernetes',
  'read',
  'write',
] as const;

/** Any of these makes the step use `quorate exec` instead of `quorate db`. */
export const EXEC_INPUTS = [...SECRET_INPUTS, 'token-ttl', 'revoke-timeout', 'on-expiry', 'file'] as const;

export const INPUT_NAMES = [
  ...EXEC_INPUTS,
  ...(['role', 'run', 'revoke', 'address', 'ca', 'audience', 'login-role', 'login-mount', 'login'] as const),
  ...(['mount', 'target', 'database-ca', 'preset', 'env', 'prove', 'format', 'output', 'idempotency-key'] as const),
] as const;

export type InputName = (typeof INPUT_NAMES)[number];

/** The runner passes the defaults of action.yml as if the workflow had set them. */
const DEFAULTS: Readonly<Partial<Record<InputName, string>>> = { prove: 'false', format: 'github' };

/** The inputs of a step. Records which of them were used, so that none is ignored silently. */
export class Inputs {
  readonly #values = new Map<InputName, string>();
  readonly #used = new Set<InputName>();

  constructor(env: Readonly<Record<string, string | undefined>>) {
    for (const name of INPUT_NAMES) {
      // The runner keeps hyphens in these names.
      const value = env[`INPUT_${name.toUpperCase()}`] ?? '';
      if (value.trim() !== '' && value !== DEFAULTS[name]) this.#values.set(name, value);
    }
  }

  has(name: InputName): boolean {
    return this.#values.has(name);
  }

  /** Returns the value, or undefined if it is empty or the default. */
  use(name: InputName): string | undefined {
    this.#used.add(name);
    return this.#values.get(name);
  }

  /** Returns `--NAME=VALUE` for each input that is set: one argument, so that no value is parsed as an option. */
  options(...names: readonly InputName[]): string[] {
    return names.flatMap((name) => {
      const value = this.use(name);
      return value === undefined ? [] : [`--${name}=${value}`];
    });
  }

  /** Returns `--NAME=LINE` for each line that is not blank. */
  lineOptions(...names: readonly InputName[]): string[] {
    return names.flatMap((name) =>
      (this.use(name) ?? '')
        .split('\n')
        .map((line) => line.trim())
        .filter((line) => line !== '')
        .map((line) => `--${name}=${line}`),
    );
  }

  unused(): InputName[] {
    return [...this.#values.keys()].filter((name) => !this.#used.has(name));
  }
}
