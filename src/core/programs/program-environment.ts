/** The variables that hold credentials for `bao` and `vault`. */
const CREDENTIAL_VARIABLES = /^(?:BAO|VAULT)_(?:TOKEN|WRAPPED_.*|SECRET_ID|.*_PASSWORD)$/;
const SAVED_VARIABLE_PREFIX = 'QUORATE_KEPT_';
/** The caller's umask in octal. Despite the prefix, this is not a saved variable. */
const UMASK = `${SAVED_VARIABLE_PREFIX}UMASK`;
/** The caller's open descriptors above 2, separated by spaces. */
const DESCRIPTORS = `${SAVED_VARIABLE_PREFIX}DESCRIPTORS`;
/** Variables whose names a shell drops, such as `spring.profiles.active`: NUL-separated, in base64. */
const DROPPED_VARIABLES = `${SAVED_VARIABLE_PREFIX}DROPPED`;

/**
 * Builds the environment of a program that quorate runs for the user: quorate's own, plus the variables that the
 * launcher saved, minus Vault credentials.
 * @param loginVariables the variables that quorate logged in with, which are also removed. If undefined, no credentials are
 * removed.
 */
export function buildProgramEnvironment(
  env: Readonly<Record<string, string | undefined>>,
  loginVariables: ReadonlySet<string> | undefined,
): Record<string, string> {
  const result: Record<string, string> = {};
  for (const entry of Buffer.from(env[DROPPED_VARIABLES] ?? '', 'base64')
    .toString()
    .split('\0')) {
    const separator = entry.indexOf('=');
    if (separator > 0) result[entry.slice(0, separator)] = entry.slice(separator + 1);
  }
  for (const [name, value] of Object.entries(env)) {
    if (value === undefined || name.startsWith(SAVED_VARIABLE_PREFIX)) continue;
    if (loginVariables !== undefined && (loginVariables.has(name) || CREDENTIAL_VARIABLES.test(name))) continue;
    result[name] = value;
  }
  for (const [name, value] of Object.entries(env)) {
    const isVariable =
      name.startsWith(SAVED_VARIABLE_PREFIX) && ![UMASK, DESCRIPTORS, DROPPED_VARIABLES].includes(name);
    if (value !== undefined && isVariable) result[name.slice(SAVED_VARIABLE_PREFIX.length)] = value;
  }
  return result;
}

/**
 * Returns the descriptors above 2 that the launcher found open. Node closes them for its children unless they are named.
 * @param login the `--login` option, whose files such as `/dev/fd/3` are quorate's own.
 */
export function listInheritedDescriptors(
  env: Readonly<Record<string, string | undefined>>,
  login = '',
): readonly number[] {
  const loginDescriptors = [...login.matchAll(/\/fd\/(\d+)/g)].map(([, number]) => number);
  return (env[DESCRIPTORS] ?? '')
    .split(' ')
    .filter((word) => /^\d+$/.test(word) && !loginDescriptors.includes(word))
    .map(Number);
}

/**
 * Calls `start` synchronously under the umask that quorate was started with. The launcher's stricter umask protects
 * quorate's files, and would otherwise also make the program's files private.
 */
export function withOriginalUmask<T>(env: Readonly<Record<string, string | undefined>>, start: () => T): T {
  const savedUmask = env[UMASK] ?? '';
  if (!/^[0-7]{3,4}$/.test(savedUmask)) return start();
  const previousUmask = process.umask(Number.parseInt(savedUmask, 8));
  try {
    return start();
  } finally {
    process.umask(previousUmask);
  }
}
