import { QuorateError } from '../core/errors.ts';
import { getVaultCliName } from '../vault/cluster/detect-vault-or-bao-cli.ts';

/** Selects one field or all fields of a secret, and specifies how they are passed to the program. */
export interface SecretFieldSelector {
  readonly path: string;
  readonly field: string | undefined;
  /** The variable name. By default it is derived from the field name. */
  readonly name: string | undefined;
  /** A version of a KV secret; by default the latest. */
  readonly version?: number;
  /** A prefix for derived variable names. */
  readonly prefix?: string;
  /** Whether derived names keep the field's spelling. */
  readonly keepsNames?: true;
  readonly isBase64?: true;
  /** Whether the variable holds the path of a private file that contains the value. */
  readonly isFile?: true;
}

/** A reference to a secret's field within a variable's value. */
export type SecretReference = SecretFieldSelector & { readonly field: string };

/** The value of a variable, as text and references. */
export type EnvValueWithSecretReferences = readonly (string | SecretReference)[];

const SCHEME = 'kv://';
export const VARIABLE_NAME_PATTERN = /^[A-Za-z_][A-Za-z0-9_]*$/;

type Settings = Omit<SecretFieldSelector, 'path' | 'field' | 'name'>;

/** Each parser returns undefined for an invalid value. */
const SETTINGS: Readonly<Record<string, (value: string) => Settings | undefined>> = {
  version: (value) => (/^[1-9]\d{0,8}$/.test(value) ? { version: Number(value) } : undefined),
  prefix: (value) => (VARIABLE_NAME_PATTERN.test(value) ? { prefix: value } : undefined),
  names: (value) => (value === 'keep' ? { keepsNames: true } : undefined),
  decode: (value) => (value === 'base64' ? { isBase64: true } : undefined),
  as: (value) => (value === 'file' ? { isFile: true } : undefined),
};
const SETTINGS_HINT =
  'Valid settings after the path are version=N, prefix=NAME_, names=keep, decode=base64 and as=file.';

/**
 * Splits known settings off the end of `text`. Any other comma belongs to the path or the field. Returns undefined if a
 * setting is invalid or repeated.
 */
function splitSettings(text: string): readonly [rest: string, settings: Settings] | undefined {
  const parts = text.split(',');
  let settings: Settings = {};
  while (parts.length > 1) {
    const [, name = '', value = ''] = /^([a-z]+)=(.*)$/s.exec(parts.at(-1) ?? '') ?? [];
    if (!Object.hasOwn(SETTINGS, name)) break;
    const parsed = SETTINGS[name]?.(value);
    if (parsed === undefined || Object.keys(parsed).some((key) => key in settings)) return undefined;
    settings = { ...settings, ...parsed };
    parts.pop();
  }
  return [parts.join(','), settings];
}

/**
 * Parses a variable's value: `kv://secret/app/password` or `kv://secret/app#password`, alone or within a text as
 * `{{ kv://secret/app/password }}`.
 * @returns undefined if it has no reference. @throws QuorateError `document-invalid`.
 */
export function parseEnvValueWithSecretReferences(
  name: string,
  value: string,
): EnvValueWithSecretReferences | undefined {
  if (value.startsWith(SCHEME)) return [parseReference(name, value)];
  const parts: (string | SecretReference)[] = [];
  let offset = 0;
  for (const { index } of value.matchAll(/\{\{(?=\s*kv:\/\/)/g)) {
    if (index < offset) continue;
    const end = value.indexOf('}}', index);
    if (end === -1) throw invalidReference(name, 'Close the secret reference with }}.');
    parts.push(value.slice(offset, index), parseReference(name, value.slice(index + 2, end).trim()));
    offset = end + 2;
  }
  return parts.length === 0 ? undefined : [...parts, value.slice(offset)];
}

function parseReference(name: string, address: string): SecretReference {
  const [rest, settings] = splitSettings(address.slice(SCHEME.length)) ?? [];
  if (rest === undefined || Object.keys(settings ?? {}).some((key) => key !== 'version' && key !== 'isBase64')) {
    throw invalidReference(name, 'A kv:// reference accepts only the settings version=N and decode=base64.');
  }
  const separatorIndex = rest.includes('#') ? rest.indexOf('#') : rest.lastIndexOf('/');
  const [path, field] = [rest.slice(0, Math.max(0, separatorIndex)), rest.slice(separatorIndex + 1)];
  if (isPath(path) && field !== '') return { path, field, name: undefined, ...settings };
  throw invalidReference(name, 'Write kv://MOUNT/PATH/FIELD, such as kv://secret/app/password.');
}

const invalidReference = (name: string, hint: string): QuorateError =>
  new QuorateError('document-invalid', `${name} does not refer to a field of a KV secret`, { hint });

/** Parses `PATH`, `PATH#FIELD` or `PATH#FIELD=NAME`, followed by settings. @throws QuorateError `usage`. */
export function parseSecretSelector(text: string, option = '--kv'): SecretFieldSelector {
  const [rest, settings] = splitSettings(text) ?? [];
  if (rest === undefined)
    throw new QuorateError('usage', `${option} has an invalid or repeated setting`, { hint: SETTINGS_HINT });
  const [, path = '', field, name] = /^([^#]+)(?:#(.+?)(?:=([^=]*))?)?$/.exec(rest) ?? [];
  if (!isPath(stripQueryString(path)) || (name !== undefined && !VARIABLE_NAME_PATTERN.test(name))) {
    throw new QuorateError('usage', `${option} takes PATH#FIELD=NAME, such as secret/app#password=DB_PASSWORD`, {
      hint: `PATH begins with the mount, as with ${getVaultCliName()} kv get. Without =NAME the variable has the name of the field. ${SETTINGS_HINT}`,
    });
  }
  if (name !== undefined && (settings?.prefix !== undefined || settings?.keepsNames === true)) {
    throw new QuorateError('usage', `${option}: the prefix and names settings cannot be combined with =${name}`);
  }
  return { path, field, name, ...settings };
}

/** Removes the query from a path for use in messages, because parameters may be confidential. */
export const stripQueryString = (path: string): string => path.split('?', 1)[0] ?? '';

const isPath = (path: string): boolean =>
  path.split('/').length > 1 && path.split('/').every((part) => part !== '' && !/^\.\.?$|\p{C}/u.test(part));

/**
 * Replaces `$NAME` and `${NAME}` in a path. An unset variable is left unchanged, because `$` is valid in a path.
 * @throws QuorateError `usage` if a value is empty, or would escape the path.
 */
export function expandPathVariables<S extends SecretFieldSelector>(
  selector: S,
  env: ReadonlyMap<string, string>,
  onUnset: (name: string) => void,
): S {
  const path = selector.path.replaceAll(
    /\$(?:([A-Za-z_]\w*)|\{([A-Za-z_]\w*)\})/g,
    (text, bare?: string, braced?: string) => {
      const name = bare ?? braced ?? '';
      const value = env.get(name);
      if (value === undefined) onUnset(name);
      else if (/[?&#]/.test(value) || !isPath(`mount/${value}`)) {
        throw new QuorateError(
          'usage',
          `the variable ${name} is empty or is not valid in the path ${stripQueryString(selector.path)}`,
        );
      }
      return value ?? text;
    },
  );
  return { ...selector, path };
}

/** Variables that change how programs run or where they load code from. A secret's author must not control them. */
const UNSAFE_VARIABLE_PATTERN =
  /^(?:LD_.*|DYLD_.*|GCONV_PATH|PATH|SHELL|IFS|ENV|BASH_.*|SHELLOPTS|PS4|PROMPT_COMMAND|(?:NODE|JAVA_TOOL|JDK_JAVA|_JAVA)_OPTIONS|NODE_PATH|PYTHON.*|PERL.*|RUBY.*|GIT_.*|HOME)$/;
/** Lower-case variables of that kind, which only `names=keep` can produce. */
const UNSAFE_LOWER_CASE_VARIABLE_PATTERN = /^(?:npm_config_.*|(?:https?|all)_proxy)$/;

/** Derives a variable's name from a field: `db-password` becomes DB_PASSWORD. @throws QuorateError `usage`. */
export function deriveEnvVariableName({ path, field, prefix = '', keepsNames }: Omit<SecretReference, 'name'>): string {
  const name = prefix + (keepsNames === true ? field : field.toUpperCase().replaceAll(/[^A-Z0-9_]/g, '_'));
  if (!/^[A-Za-z_][\w.-]*$/.test(name) || !/[A-Za-z]/.test(name)) {
    throw new QuorateError(
      'usage',
      `the field ${JSON.stringify(field.slice(0, 60))} of ${path} is not a valid variable name`,
      {
        hint: `Add a prefix, as in '${path},prefix=APP_', or select the fields one by one: '${path}#FIELD=NAME'.`,
      },
    );
  }
  if (!UNSAFE_VARIABLE_PATTERN.test(name) && !UNSAFE_LOWER_CASE_VARIABLE_PATTERN.test(name)) return name;
  throw new QuorateError('usage', `${path} would set the variable ${name}, which changes how programs run`, {
    hint: `Add a prefix, as in '${path},prefix=APP_', or select the fields one by one. To pass this field anyway, use '${path}#${field}=${name}'.`,
  });
}
