import { QuorateError } from '../core/errors.ts';
import { VARIABLE_NAME_PATTERN } from './parse-secret-references.ts';

/** A secrets engine role and the settings for a credential request. */
export interface SecretsEngineRoleRequest {
  readonly mount: string;
  readonly role: string;
  /** The values of each setting. A setting may be repeated. */
  readonly settings: ReadonlyMap<string, readonly string[]>;
}

interface RoleOptionSyntax {
  /** The option's name, such as `--cert`. */
  readonly option: string;
  /** The default mount, for a role given without one. */
  readonly mount: string;
  readonly settings: readonly string[];
  /** The settings that may be given several times. */
  readonly lists?: readonly string[];
  readonly example: string;
}

/**
 * Parses `web,common-name=app.internal,ttl=1h` or `team/pki/web,...`, the same syntax as `--login`.
 * @throws QuorateError `usage`.
 */
export function parseRoleOption(
  text: string,
  { option, mount: defaultMount, settings: knownSettings, lists = [], example }: RoleOptionSyntax,
  warn?: (text: string) => void,
): SecretsEngineRoleRequest {
  const [rolePath = '', ...parts] = splitAtCommas(text);
  const [, mount = defaultMount, role = ''] = /^(?:(.+)\/)?([A-Za-z0-9_][A-Za-z0-9_.-]*)$/.exec(rolePath) ?? [];
  const hint = `For example ${option} ${example}${knownSettings.length === 0 ? '' : `. Settings: ${knownSettings.join(', ')}`}`;
  if (role === '' || !mount.split('/').every((part) => part !== '' && !/^\.\.?$|\p{C}/u.test(part))) {
    throw new QuorateError('usage', `${option} takes ROLE, or MOUNT/ROLE for a non-default mount`, {
      hint,
    });
  }
  const settings = new Map<string, string[]>();
  for (const part of parts) {
    const [, name, value] = /^([a-z-]+)=(.+)$/.exec(part) ?? [];
    if (name === undefined || value === undefined || !knownSettings.includes(name)) {
      throw new QuorateError('usage', `${option} has an unknown or malformed setting; use ROLE,NAME=VALUE,...`, {
        hint,
      });
    }
    if (settings.has(name) && !lists.includes(name))
      warn?.(`${option} ${role} sets ${name} more than once: the last value is used`);
    settings.set(name, [...(settings.get(name) ?? []), value]);
  }
  return { mount, role, settings };
}

/** Splits at commas, except within a `target` value, where they separate PostgreSQL hosts. */
function splitAtCommas(text: string): readonly string[] {
  return text.split(/,(?=[a-z-]+=)/).flatMap((part) => (part.startsWith('target=') ? [part] : part.split(',')));
}

export const getRoleSetting = ({ settings }: SecretsEngineRoleRequest, name: string): string | undefined =>
  settings.get(name)?.at(-1);

/** Reads a setting that names a variable. @throws QuorateError `usage`. */
export function readEnvVarNameSetting(spec: SecretsEngineRoleRequest, name: string): string | undefined {
  const value = getRoleSetting(spec, name);
  if (value === undefined || VARIABLE_NAME_PATTERN.test(value)) return value;
  throw new QuorateError('usage', `the setting ${name} of ${spec.role} is not a valid variable name`, {
    hint: 'Use only letters, digits and underscores.',
  });
}
