/** The logins of `bao` and `vault`. */
const TOKENS = /^(?:BAO|VAULT)_(?:TOKEN|WRAPPED_.*|SECRET_ID|.*_PASSWORD)$/;
const SAVED_VARIABLE_PREFIX = 'QUORATE_KEPT_';
/** Not a variable of the caller's, but the umask, in octal. */
const UMASK = `${SAVED_VARIABLE_PREFIX}UMASK`;
/** The caller's open descriptors above 2, separated by spaces. */
const DESCRIPTORS = `${SAVED_VARIABLE_PREFIX}DESCRIPTORS`;
/** Variables whose names a shell drops, such as `spring.profiles.active`: NUL-separated, in base64. */
const DROPPED = `${SAVED_VARIABLE_PREFIX}DROPPED`;

/**
 * The environment of a program that quorate runs for the user: quorate's own, with the variables back that the launcher
 * kept aside, and without a token. @param spent the variables that held what quorate logged in with, which are left out
 * too; where it is undefined, they and the token are kept.
 */
export function buildProgramEnvironment(
  env: Readonly<Record<string, string | undefined>>,
  spent: ReadonlySet<string> | undefined,
): Record<string, string> {
  const result: Record<string, string> = {};
  for (const entry of Buffer.from(env[DROPPED] ?? '', 'base64')
    .toString()
    .split('\0')) {
    const at = entry.indexOf('=');
    if (at > 0) result[entry.slice(0, at)] = entry.slice(at + 1);
  }
  for (const [name, value] of Object.entries(env)) {
    if (value === undefined || name.startsWith(SAVED_VARIABLE_PREFIX)) continue;
    if (spent !== undefined && (spent.has(name) || TOKENS.test(name))) continue;
    result[name] = value;
  }
  for (const [name, value] of Object.entries(env)) {
    const isVariable = name.startsWith(SAVED_VARIABLE_PREFIX) && ![UMASK, DESCRIPTORS, DROPPED].includes(name);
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
  const own = [...login.matchAll(/\/fd\/(\d+)/g)].map(([, number]) => number);
  return (env[DESCRIPTORS] ?? '')
    .split(' ')
    .filter((word) => /^\d+$/.test(word) && !own.includes(word))
    .map(Number);
}

/**
 * Starts a program, at once, with the umask that quorate was started with: the launcher's own keeps what quorate writes
 * from others, and would keep the program's files from them too.
 */
export function withCallerUmask<T>(env: Readonly<Record<string, string | undefined>>, start: () => T): T {
  const kept = env[UMASK] ?? '';
  if (!/^[0-7]{3,4}$/.test(kept)) return start();
  const own = process.umask(Number.parseInt(kept, 8));
  try {
    return start();
  } finally {
    process.umask(own);
  }
}
