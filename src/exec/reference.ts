import { QuorateError } from '../core/errors.ts';
import { serverCli } from '../vault/server-cli.ts';

/** A value of a KV store. */
export interface Reference {
  readonly path: string;
  readonly field: string;
}

/** What a variable is made of: text, and values of a KV store. */
export type Template = readonly (string | Reference)[];

const SCHEME = 'kv://';
const PLACEHOLDER = /\{\{\s*(kv:\/\/.+?)\s*\}\}/g;
/** What a variable can be called. */
export const VARIABLE = /^[A-Za-z_][A-Za-z0-9_]*$/;

/**
 * The value of a variable, as `.env` files have it: `kv://secret/app/password` is the field `password` of `secret/app`, also
 * with a `#` in front of the field, and as `{{ kv://secret/app/password }}` within a text. Undefined where it refers to nothing.
 * @throws QuorateError `document-invalid`.
 */
export function parseTemplate(name: string, value: string): Template | undefined {
  if (value.startsWith(SCHEME)) return [parseAddress(name, value)];
  const parts: (string | Reference)[] = [];
  let from = 0;
  for (const match of value.matchAll(PLACEHOLDER)) {
    parts.push(value.slice(from, match.index), parseAddress(name, match[1] ?? ''));
    from = match.index + match[0].length;
  }
  return parts.length === 0 ? undefined : [...parts, value.slice(from)];
}

function parseAddress(name: string, address: string): Reference {
  const rest = address.slice(SCHEME.length);
  const at = rest.includes('#') ? rest.indexOf('#') : rest.lastIndexOf('/');
  const reference = { path: rest.slice(0, Math.max(0, at)), field: rest.slice(at + 1) };
  if (isPath(reference.path) && reference.field !== '') return reference;
  throw new QuorateError('document-invalid', `${name} does not refer to a field of a KV secret`, {
    hint: 'Write kv://MOUNT/PATH/FIELD, such as kv://secret/app/password.',
  });
}

/** `--kv`: a field, which goes into a variable of that or another name, or a whole secret. */
export interface Wish {
  readonly path: string;
  readonly field: string | undefined;
  readonly name: string | undefined;
}

/** `secret/app#password=DB_PASSWORD`, `secret/app#password`, `secret/app`. @throws QuorateError `usage`. */
export function parseWish(text: string, option = '--kv'): Wish {
  const [, path = '', field, name] = /^([^#]+)(?:#(.+?)(?:=([^=]*))?)?$/.exec(text) ?? [];
  if (isPath(path) && (name === undefined || VARIABLE.test(name))) return { path, field, name };
  throw new QuorateError('usage', `${option} takes PATH#FIELD=NAME, such as secret/app#password=DB_PASSWORD`, {
    hint: `PATH begins with the mount, as with ${serverCli()} kv get. Without =NAME the variable has the name of the field.`,
  });
}

const isPath = (path: string): boolean =>
  path.split('/').length > 1 && path.split('/').every((part) => part !== '' && !/^\.\.?$|\p{C}/u.test(part));

/** What changes how programs run, or where they look for code: whoever may write a secret must not decide that. */
const DECISIVE =
  /^(?:LD_.*|DYLD_.*|GCONV_PATH|PATH|SHELL|IFS|ENV|BASH_.*|SHELLOPTS|PS4|PROMPT_COMMAND|(?:NODE|JAVA_TOOL|JDK_JAVA|_JAVA)_OPTIONS|NODE_PATH|PYTHON.*|PERL.*|RUBY.*|GIT_.*|HOME)$/;

/** The variable for a field, in capitals, as `db-password` in DB_PASSWORD. @throws QuorateError `usage`. */
export function variableFor({ path, field }: Reference): string {
  const name = field.toUpperCase().replaceAll(/[^A-Z0-9_]/g, '_');
  const named = `Name the variable: --kv '${path}#FIELD=NAME'.`;
  if (!VARIABLE.test(name) || !/[A-Z]/.test(name))
    throw new QuorateError('usage', `a field of ${path} cannot name a variable`, { hint: named });
  if (!DECISIVE.test(name)) return name;
  throw new QuorateError('usage', `${path} has a field ${name}, which would change how programs run`, {
    hint: `If you want that: --kv '${path}#${field}=${name}'. Otherwise name the fields that you need.`,
  });
}
