import { resolve } from 'node:path';
import * as v from 'valibot';
import { QuorateError } from '../core/errors.ts';
import { isInlineCredential } from '../core/secret-detection.ts';

const NAME_PATTERN = '[A-Za-z0-9][A-Za-z0-9._-]{0,63}';
const mount = v.pipe(
  v.string(),
  v.regex(
    new RegExp(`^${NAME_PATTERN}(?:/${NAME_PATTERN}){0,4}$`),
    "expected the auth method's mount path: letters, digits, dots, dashes and slashes",
  ),
);
const name = v.pipe(
  v.string(),
  v.regex(new RegExp(`^${NAME_PATTERN}$`), 'expected only letters, digits, dots and dashes'),
);
/** A setting that names a file. */
export const filePathSchema = v.pipe(
  v.string(),
  v.minLength(1, 'expected a file path'),
  v.check((one) => !isInlineCredential(one), 'expected a file path, but found a key, a certificate or a token'),
);
const text = v.pipe(v.string(), v.regex(/^[\x21-\x7e]{1,256}$/, 'expected printable ASCII without spaces'));
const variable = v.pipe(v.string(), v.regex(/^[A-Za-z_][A-Za-z0-9_]{0,127}$/, 'expected an environment variable name'));

/** Path at which Kubernetes mounts the pod's service account token. */
const SERVICE_ACCOUNT_TOKEN = '/var/run/secrets/kubernetes.io/serviceaccount/token';

const exactlyOne = (...values: readonly unknown[]): boolean =>
  values.filter((value) => value !== undefined).length === 1;

const approle = v.pipe(
  v.strictObject({
    'method': v.literal('approle'),
    'mount': v.optional(mount, 'approle'),
    'role-id': text,
    'secret-id-file': v.optional(filePathSchema),
    /** A file with a single-use wrapping token. */
    'wrapped-secret-id-file': v.optional(filePathSchema),
  }),
  v.check(
    (one) => exactlyOne(one['secret-id-file'], one['wrapped-secret-id-file']),
    'set either secret-id-file or wrapped-secret-id-file',
  ),
);

const jwt = v.pipe(
  v.strictObject({
    'method': v.literal('jwt'),
    'mount': v.optional(mount, 'jwt'),
    'role': name,
    /** Audience for which to request the GitHub Actions job's OIDC token. */
    'github-audience': v.optional(text),
    /** An environment variable that holds the JWT, such as one set by GitLab's `id_tokens`. */
    'variable': v.optional(variable),
    'file': v.optional(filePathSchema),
  }),
  v.check(
    (one) => exactlyOne(one['github-audience'], one.variable, one.file),
    'set exactly one of github-audience, variable and file',
  ),
);

const cert = v.pipe(
  v.strictObject({
    method: v.literal('cert'),
    mount: v.optional(mount, 'cert'),
    /** If omitted, the server tries all roles. */
    role: v.optional(name),
    /** PEM files. Default: the client certificate from the cluster's settings or the environment. */
    certificate: v.optional(filePathSchema),
    key: v.optional(filePathSchema),
  }),
  v.check(
    (one) => (one.certificate === undefined) === (one.key === undefined),
    'set both certificate and key, or neither',
  ),
);

/** Auth settings, from `auth` in `quorate.yaml` or from `--login`. */
export const authSchema = v.variant('method', [
  v.strictObject({ method: v.literal('token') }),
  v.strictObject({ method: v.literal('token-file'), file: filePathSchema }),
  approle,
  v.strictObject({
    'method': v.literal('userpass'),
    'mount': v.optional(mount, 'userpass'),
    'username': name,
    'password-file': v.optional(filePathSchema),
  }),
  jwt,
  cert,
  v.strictObject({
    method: v.literal('kubernetes'),
    mount: v.optional(mount, 'kubernetes'),
    role: name,
    file: v.optional(filePathSchema, SERVICE_ACCOUNT_TOKEN),
  }),
]);

export type AuthSettings = v.InferOutput<typeof authSchema>;
export type AuthMethod = AuthSettings['method'];
/** The settings of one method. */
export type AuthMethodSettings<M extends AuthMethod> = Extract<AuthSettings, { readonly method: M }>;

const FILE_SETTINGS = [
  'file',
  'secret-id-file',
  'wrapped-secret-id-file',
  'password-file',
  'certificate',
  'key',
] as const;

/** Returns `auth` with relative file paths resolved against `folder`. */
export function resolveAuthFilePaths(auth: AuthSettings, folder: string): AuthSettings {
  const resolved: Record<string, unknown> = { ...auth };
  for (const key of FILE_SETTINGS) {
    const value = resolved[key];
    if (typeof value === 'string') resolved[key] = resolve(folder, value);
  }
  return resolved as AuthSettings;
}

/**
 * Parses an auth method and its settings, such as `jwt,role=ci,github-audience=https://vault.example`. The settings
 * have the same names as in `quorate.yaml`.
 * @param option the option's name, for error messages.
 * @throws QuorateError `usage`. The message never quotes a value, which could be a secret.
 */
export function parseLoginOption(line: string, folder: string, option = '--login'): AuthSettings {
  const [method = '', ...parts] = line.split(',');
  const settings: Record<string, string> = { method };
  for (const part of parts) {
    const [, key, value] = /^([a-z-]+)=(.+)$/.exec(part) ?? [];
    if (key === undefined || value === undefined || Object.hasOwn(settings, key)) {
      throw new QuorateError('usage', `${option} must have the form METHOD,NAME=VALUE,... without repeated names`, {
        hint: LOGIN_OPTION_HINT,
      });
    }
    settings[key] = value;
  }
  const result = v.safeParse(authSchema, settings);
  if (result.success) return resolveAuthFilePaths(result.output, folder);
  const problems = result.issues.map(({ path: issuePath, kind, message }) => {
    const problem = kind === 'validation' ? message : 'missing, or not valid for this auth method';
    const [key] = issuePath ?? [];
    if (key === undefined) return problem;
    const setting = String(key.key);
    return setting === 'method' || !/^[a-z-]{1,30}$/.test(setting)
      ? 'unknown auth method or setting'
      : `${setting}: ${problem}`;
  });
  throw new QuorateError('usage', `invalid ${option}: ${problems.join('; ')}`, { hint: LOGIN_OPTION_HINT });
}

const LOGIN_OPTION_HINT =
  'Use the same settings as under auth in quorate.yaml, for example jwt,role=ci,github-audience=https://vault.example.';
