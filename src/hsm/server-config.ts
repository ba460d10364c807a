import { omitUndefined } from '../core/omit-undefined.ts';
import { QuorateError } from '../core/errors.ts';
import { findHclBlocks, type HclObject, type HclValue, parseHcl } from '../core/documents/hcl.ts';
import type { HsmKeySelector } from './seal-keys.ts';
import type { ServerVariant } from './seal-stanza.ts';

/** A `plugin "kms" "NAME"` stanza. */
export interface PluginStanza {
  readonly name: string;
  /** Of a plugin that was put into the folder by hand. */
  readonly command: string | undefined;
  /** Of one that the server downloads itself. */
  readonly image: string | undefined;
  readonly sha256: string | undefined;
  readonly args: readonly string[];
  readonly env: readonly string[];
  readonly place: string;
}

/** A `seal "TYPE"` stanza, its own settings as the server hands them to a plugin: text. */
export interface ParsedSealStanza {
  readonly type: string;
  readonly settings: ReadonlyMap<string, string>;
  /** Keys whose value is a block or a list, which a seal cannot have. */
  readonly nested: readonly string[];
  /** Keys that stand twice. */
  readonly twice: readonly string[];
  readonly disabled: boolean;
  readonly place: string;
}

export interface ServerConfig {
  /** Whether Vault Enterprise may have several active seals at once. */
  readonly multiseal: boolean;
  readonly pluginDirectory: string | undefined;
  /** Whether it has a `storage` stanza, or its older name `backend`: no server starts without one. */
  readonly hasStorage: boolean;
  /** Where a server with Raft storage keeps that. */
  readonly raftFolder: string | undefined;
  readonly plugins: readonly PluginStanza[];
  readonly seals: readonly ParsedSealStanza[];
}

/** What the server takes out of a seal's stanza itself (KMS plugins of OpenBao 2.7.2 never see these). */
const SERVERS_OWN = /^(?:purpose|disabled|health_check_.*)$/;

/**
 * The seal and plugin stanzas of a server's configuration, which may lie in several files, as with `-config=FOLDER`.
 * @throws QuorateError `document-invalid`.
 */
export function parseServerConfig(files: readonly { readonly name: string; readonly text: string }[]): ServerConfig {
  const roots = files.map(({ name, text }) => ({ name, root: parseHcl(text, name) }));
  const placed = (name: string, line: number | undefined): string => (line === undefined ? name : `${name}:${line}`);
  return {
    multiseal: roots.some(({ name, root }) =>
      parseHclBoolean(valueOf(root, 'enable_multiseal') ?? false, `${name}: enable_multiseal`),
    ),
    pluginDirectory: roots.map(({ root }) => textOf(root, 'plugin_directory')).findLast((one) => one !== undefined),
    hasStorage: roots.some(({ root }) =>
      ['storage', 'backend'].some((type) => findHclBlocks(root, type, 1).length > 0),
    ),
    raftFolder: roots
      .flatMap(({ root }) => findHclBlocks(root, 'storage', 1))
      .filter(({ labels }) => labels[0] === 'raft')
      .map(({ body }) => textOf(body, 'path'))
      .at(-1),
    plugins: roots.flatMap(({ name, root }) =>
      findHclBlocks(root, 'plugin', 2)
        .filter(({ labels }) => labels[0] === 'kms')
        .map(({ labels, body, line }) => ({
          name: labels[1] ?? '',
          command: textOf(body, 'command'),
          image: textOf(body, 'image'),
          sha256: textOf(body, 'sha256sum'),
          args: listOf(body, 'args'),
          env: listOf(body, 'env'),
          place: placed(name, line),
        })),
    ),
    seals: roots.flatMap(({ name, root }) =>
      findHclBlocks(root, 'seal', 1).map(({ labels, body, line }) => ({
        type: labels[0] ?? '',
        ...readStanzaSettings(body, placed(name, line)),
        place: placed(name, line),
      })),
    ),
  };
}

/**
 * What a plugin finds in its environment: the server's, which goes before that of its stanza (OpenBao 2.7.2).
 * @param known the server's, as far as it is known.
 */
export function buildPluginEnvironment(
  plugin: PluginStanza | undefined,
  known: Readonly<Record<string, string | undefined>>,
): Readonly<Record<string, string | undefined>> {
  const own = (plugin?.env ?? []).map((pair): [string, string] => {
    const [name = '', ...value] = pair.split('=');
    return [name, value.join('=')];
  });
  return { ...Object.fromEntries(own), ...known };
}

function readStanzaSettings(
  body: HclObject,
  place: string,
): Pick<ParsedSealStanza, 'settings' | 'nested' | 'twice' | 'disabled'> {
  const settings = new Map<string, string>();
  const nested: string[] = [];
  const twice: string[] = [];
  let disabled = false;
  for (const { keys, value, octal } of body.entries) {
    const key = keys.join(' ');
    if (key === 'disabled') disabled = parseHclBoolean(value, `${place}: disabled`);
    if (SERVERS_OWN.test(key)) continue;
    if (octal === true) {
      throw new QuorateError(
        'document-invalid',
        `${place}: ${key} begins with 0, so the server reads it as octal; put text, such as a PIN, in quotes`,
      );
    }
    if (settings.has(key)) twice.push(key);
    if (typeof value === 'object') nested.push(key);
    else settings.set(key, value.toString());
  }
  return { settings, nested, twice, disabled };
}

/** A truth value as a server reads it (strconv.ParseBool of Go for text; of numbers 0 alone is false). */
function parseHclBoolean(value: HclValue, what: string): boolean {
  if (typeof value === 'boolean') return value;
  if (typeof value === 'number' || typeof value === 'bigint') return Number(value) !== 0;
  if (typeof value === 'string') {
    if (['1', 't', 'T', 'TRUE', 'true', 'True'].includes(value)) return true;
    if (['', '0', 'f', 'F', 'FALSE', 'false', 'False'].includes(value)) return false;
  }
  throw new QuorateError('document-invalid', `${what} must be true or false`);
}

function valueOf(body: HclObject, key: string): HclValue | undefined {
  return body.entries.findLast(({ keys }) => keys.length === 1 && keys[0] === key)?.value;
}

function textOf(body: HclObject, key: string): string | undefined {
  const value = valueOf(body, key);
  return typeof value === 'string' ? value : undefined;
}

function listOf(body: HclObject, key: string): readonly string[] {
  const value = valueOf(body, key);
  return Array.isArray(value) ? (value as readonly HclValue[]).map(String) : [];
}

/*
 * The PKCS#11 seals that servers bring themselves, OpenBao's up to 2.6 and that of Vault Enterprise, by their
 * documentation.
 */

export const PKCS11_SEAL_SETTINGS = [
  ...['lib', 'slot', 'token_label', 'pin', 'key_label', 'default_key_label', 'key_id', 'mechanism', 'rsa_oaep_hash'],
  ...['hmac_key_label', 'default_hmac_key_label', 'hmac_key_id', 'hmac_mechanism', 'generate_key', 'force_rw_session'],
  ...['max_parallel', 'rsa_encrypt_local'],
  // OpenBao from 2.4 on, and its own plugin for 2.6 and later.
  ...['disable_software_encryption', 'serial'],
];

/** What Vault Enterprise from 1.16 on takes in every stanza of several seals. */
export const MULTISEAL_SETTINGS = ['name', 'priority'];

/** What they have in common with quorate-kms. */
const SHARED_KEYS = [
  ...['lib', 'slot', 'token_label', 'serial', 'pin', 'key_label', 'key_id', 'mechanism', 'rsa_oaep_hash'],
  'disable_software_encryption',
];

/** Mechanisms of theirs that quorate-kms has not. */
const UNTESTABLE_MECHANISMS: Readonly<Record<number, { readonly name: string; readonly takesHmac: boolean }>> = {
  0x0001: { name: 'CKM_RSA_PKCS', takesHmac: false },
  0x1082: { name: 'CKM_AES_CBC', takesHmac: true },
  0x1085: { name: 'CKM_AES_CBC_PAD', takesHmac: true },
};

/** What such a seal has beyond quorate-kms. */
export interface BuiltInSealFeatures {
  /** The name of a mechanism that quorate has no trial for. */
  readonly untried: string | undefined;
  /** The second key, for an HMAC, where the mechanism takes one; without label and id when the stanza names none. */
  readonly hmacKey: HsmKeySelector | undefined;
  /** Whether the server creates keys that are missing when it is initialised, as Vault Enterprise can. */
  readonly generates: boolean;
}

/** The beginning of the variables by which the server, or its plugin, takes the settings of a seal. */
export const getHsmVariablePrefix = (server: ServerVariant): string => (server === 'vault' ? 'VAULT_HSM_' : 'BAO_HSM_');

/** The variable that gives a setting of a seal. With several seals, those of Vault end in the seal's name. */
export function getHsmVariableName(
  key: string,
  { settings }: Pick<ParsedSealStanza, 'settings'>,
  server: ServerVariant,
): string {
  const name = server === 'vault' ? settings.get('name') : undefined;
  return `${getHsmVariablePrefix(server)}${key.toUpperCase()}${name === undefined ? '' : `_${name}`}`;
}

/** The configuration with what the server's environment says of such seals, which goes before their stanzas. */
export function applySealEnvironment(
  config: ServerConfig,
  server: ServerVariant,
  known: Readonly<Record<string, string | undefined>>,
): ServerConfig {
  const seals = config.seals.map((seal): ParsedSealStanza => {
    if (seal.type !== 'pkcs11') return seal;
    const env = buildPluginEnvironment(
      config.plugins.findLast(({ name }) => name === seal.type),
      known,
    );
    const given = PKCS11_SEAL_SETTINGS.flatMap((key): [string, string][] => {
      const name = getHsmVariableName(key, seal, server);
      const value = env[name] ?? '';
      return value === '' ? [] : [[key, key === 'pin' ? `env://${name}` : value]];
    });
    return { ...seal, settings: new Map([...seal.settings, ...given]) };
  });
  return { ...config, seals };
}

export function readBuiltInSealFeatures({ settings }: ParsedSealStanza, server: ServerVariant): BuiltInSealFeatures {
  const other = UNTESTABLE_MECHANISMS[Number(settings.get('mechanism') ?? '')];
  const [label, id] = [settings.get('hmac_key_label'), settings.get('hmac_key_id')?.replace(/^0x/i, '').toLowerCase()];
  return {
    untried: other?.name,
    hmacKey: other?.takesHmac === true ? omitUndefined({ label, id }) : undefined,
    generates: server === 'vault' && ['1', 't', 'true'].includes(settings.get('generate_key')?.toLowerCase() ?? ''),
  };
}

/** The settings as quorate-kms would have them, so that the same code reads them. */
export function toQuorateKmsSettings(seal: ParsedSealStanza, server: ServerVariant): ReadonlyMap<string, string> {
  const { untried } = readBuiltInSealFeatures(seal, server);
  const shared = new Map(
    [...seal.settings].filter(([key]) => SHARED_KEYS.includes(key) && !(key === 'mechanism' && untried !== undefined)),
  );
  if (!shared.has('pin')) shared.set('pin_env', getHsmVariableName('pin', seal, server));
  return shared;
}
