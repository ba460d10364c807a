import { isAbsolute } from 'node:path';
import { fault, type Finding, hasFault, ok, warning } from '../core/finding.ts';
import {
  environmentOf,
  PKCS11_KEYS,
  type PluginStanza,
  type SealEntry,
  type ServerConfig,
  serverSeal,
  SEVERAL_KEYS,
  sharedSettings,
  variableOf,
  variablesOf,
  withEnvironment,
} from './server-config.ts';
import type { Server } from './stanza.ts';
import {
  type GivenSetting,
  readConfiguration,
  type SealSettings,
  inspectConfiguration,
  type SettingProblem,
} from './kms/configuration.ts';

const PIN_CHECK = { code: 'pin', subject: 'PIN' };

/** The type that names quorate's own plugin, whose settings are known in full. */
export const OWN_PLUGIN = 'quorate-kms';

/** What the seal of a configuration is, when it is one of an HSM. */
export interface SealFound {
  readonly seal: SealEntry;
  /** The stanza of the plugin that serves it; undefined where the server brings it. */
  readonly plugin: PluginStanza | undefined;
}

type Environment = Readonly<Record<string, string | undefined>>;

/**
 * The settings of a seal as the server, or its plugin, reads them in this environment; without tokens where another
 * plugin serves it, of which nothing is known here.
 * @throws QuorateError `document-invalid` with all that is wrong.
 */
export function settingsOf(found: SealFound, server: Server, known: Environment): SealSettings {
  const source = findSettingsSource(found, server, known);
  return source === undefined ? { tokens: [], threshold: 0, encryptMin: 0, timeout: 0 } : readConfiguration(...source);
}

function findSettingsSource(
  { seal, plugin }: SealFound,
  server: Server,
  known: Environment,
): Parameters<typeof readConfiguration> | undefined {
  if (seal.type === OWN_PLUGIN) return [seal.settings, environmentOf(plugin, known)];
  return seal.type === 'pkcs11' ? [sharedSettings(seal, server), known, true] : undefined;
}

type SettingFinding = Finding & Pick<SettingProblem, 'missingSetting'>;

const BUILT_IN = new Set([
  ...['shamir', 'static', 'transit', 'awskms', 'azurekeyvault', 'gcpckms', 'ocikms', 'alicloudkms', 'kmip'],
]);

/**
 * What can be said of a server's configuration without an HSM, a plugin or the server: everything that would stop its
 * next start, and what is unwise. Never names the value of a PIN.
 * @param known the server's environment, as far as it is known.
 * @returns also the seals of an HSM: the one in use, and any that is migrated away from, which the server needs as well.
 * @param isEnvironmentKnown without that of the server, a setting that is missing may be there: it is no fault.
 */
export function checkConfig(
  file: ServerConfig,
  server: Server,
  known: Environment,
  { isEnvironmentKnown = true }: { readonly isEnvironmentKnown?: boolean } = {},
): { readonly findings: readonly Finding[]; readonly found: readonly SealFound[] } {
  const config = withEnvironment(file, server, known);
  const active = config.seals.filter(({ disabled }) => !disabled);
  const left = config.seals.filter(({ disabled }) => disabled);
  const findings: Finding[] = [];
  if (config.seals.length === 0) {
    findings.push(
      fault(
        'seal',
        'there is no seal stanza, so the server would use Shamir shares',
        'Generate one with quorate hsm config.',
      ),
    );
  }
  findings.push(...severalSeals(config, active, server));
  for (const { type, place } of left) {
    findings.push(
      warning(
        'seal',
        `seal "${type}" is disabled (${place}): a migration${active.length === 0 ? ' to Shamir shares' : ''} is in progress`,
        'Remove it once every peer has been migrated.',
      ),
    );
  }
  const found: SealFound[] = [];
  for (const seal of [...(server === 'vault' ? active : active.slice(0, 1)), ...left]) {
    const plugin = config.plugins.findLast(({ name }) => name === seal.type);
    if (plugin === undefined && BUILT_IN.has(seal.type)) {
      findings.push(ok('seal', `seal "${seal.type}" does not use an HSM through PKCS#11`));
      continue;
    }
    const isKnown = plugin !== undefined && found.some((other) => other.plugin === plugin);
    const own = [
      ...shapeOf(seal, server),
      ...(seal.type === OWN_PLUGIN ? idleKeyLabel(seal) : []),
      ...(isKnown ? [] : pluginFindings(config, seal, plugin, server)),
      ...settingFindings({ seal, plugin }, server, known).map((one) =>
        isEnvironmentKnown ? one : orInEnvironment(one, seal, server),
      ),
    ];
    findings.push(...own, ...(hasFault(own) ? [] : [ok('seal', `seal "${seal.type}" (${seal.place})`)]));
    found.push({ seal, plugin });
  }
  return { findings, found };
}

function shapeOf({ type, nested, twice, settings, place }: SealEntry, server: Server): Finding[] {
  const instead =
    type === 'pkcs11'
      ? `Remove it: the server reads ${variablesOf(server)}PIN from its environment, which systemd can read from a file of mode 0600 (EnvironmentFile=).`
      : 'Use pin_file, preferably with a systemd credential.';
  return [
    ...nested.map((key) => fault('seal', `${key} is a block or a list (${place}), but seal settings must be strings`)),
    ...twice.map((key) => fault('seal', `${key} is set twice (${place})`)),
    ...[...settings]
      .filter(([key, value]) => /(?:^|_)pin$/.test(key) && !/^(?:file|env):\/\//.test(value))
      .map(([key]) =>
        warning(
          PIN_CHECK,
          `${key} is stored in the configuration in plaintext (${place})`,
          `The PIN is exposed to every user who can read the file. ${instead}`,
        ),
      ),
  ];
}

function pluginFindings(
  { pluginDirectory, plugins }: ServerConfig,
  { type, place }: SealEntry,
  plugin: PluginStanza | undefined,
  server: Server,
): Finding[] {
  if (plugin === undefined) {
    if (type === 'pkcs11' && server !== 'openbao') return [];
    const hint =
      type === 'pkcs11'
        ? 'OpenBao 2.7 and later needs a plugin for PKCS#11: see quorate hsm plugin install and quorate hsm config.'
        : `Add the stanza that quorate hsm plugin install prints. Its name must match the seal's type.`;
    return [fault('plugin', `there is no plugin "kms" "${type}" stanza for the seal (${place})`, hint)];
  }
  if (server === 'vault') {
    return [
      fault(
        'plugin',
        `this server does not support plugin "kms" stanzas (${plugin.place})`,
        'Use OpenBao 2.6 or later.',
      ),
    ];
  }
  const findings: Finding[] = [];
  const others = plugins.filter((one) => one !== plugin && one.name === plugin.name);
  if (others.length > 0) {
    // "cannot register several versions of plugin" (OpenBao 2.7.2)
    const places = [...others, plugin].map((one) => one.place).join(', ');
    findings.push(
      fault(
        'plugin',
        `there is more than one plugin "kms" "${plugin.name}" stanza (${places})`,
        'Keep only one of these stanzas.',
      ),
    );
  }
  if (pluginDirectory === undefined) {
    findings.push(fault('plugin', 'plugin_directory is not set', 'Set it to the folder that contains the plugin.'));
  } else if (!isAbsolute(pluginDirectory)) {
    findings.push(fault('plugin', 'plugin_directory is not an absolute path'));
  }
  if (plugin.command === undefined) {
    if (plugin.image === undefined) findings.push(fault('plugin', `command is missing (${plugin.place})`));
  } else if (plugin.command.includes('/')) {
    findings.push(
      fault(
        'plugin',
        `command contains a / (${plugin.place})`,
        'Set command to the name of a file in plugin_directory.',
      ),
    );
  }
  if (!/^[0-9a-f]{64}$/i.test(plugin.sha256 ?? '')) {
    findings.push(
      fault(
        'plugin',
        `sha256sum is not a SHA-256 digest (${plugin.place})`,
        'Use the value that quorate hsm plugin install prints.',
      ),
    );
  }
  return findings;
}

function settingFindings(found: SealFound, server: Server, known: Environment): SettingFinding[] {
  const { type, place } = found.seal;
  if (type === 'pkcs11') {
    const findings = serverSealFindings(found.seal, server);
    if (findings.length > 0) return findings;
  }
  const source = findSettingsSource(found, server, known);
  const problems = source === undefined ? [] : inspectConfiguration(...source).problems;
  return problems.map(({ message, ...rest }) => ({ ...fault('seal', `${message} (${place})`), ...rest }));
}

function serverSealFindings(seal: SealEntry, server: Server): SettingFinding[] {
  const { settings, place } = seal;
  const reportMissing = (missingSetting: string, detail = ''): SettingFinding => ({
    ...fault('seal', `${missingSetting} is missing${detail} (${place})`),
    missingSetting,
  });
  const known = server === 'vault' ? [...PKCS11_KEYS, ...SEVERAL_KEYS] : PKCS11_KEYS;
  const unknown = [...settings.keys()].filter((key) => !known.includes(key));
  const { hmacKey, untried } = serverSeal(seal, server);
  const hasKey = settings.has('key_label') || (server !== 'vault' && settings.has('key_id'));
  const missing = [...(settings.has('lib') ? [] : ['lib']), ...(hasKey ? [] : ['key_label'])];
  const named = ['slot', 'token_label', 'serial'].some((key) => settings.has(key));
  return [
    ...unknown.map((key) =>
      fault('seal', `a pkcs11 seal has no setting ${JSON.stringify(key.slice(0, 40))} (${place})`),
    ),
    ...missing.map((key) => reportMissing(key)),
    ...(named ? [] : [reportMissing('token_label', '; set it or slot')]),
    ...(hmacKey === undefined || Object.keys(hmacKey).length > 0
      ? []
      : [reportMissing('hmac_key_label', `: ${untried ?? ''} needs a second key, for an HMAC`)]),
  ];
}

function orInEnvironment({ missingSetting, ...finding }: SettingFinding, seal: SealEntry, server: Server): Finding {
  if (missingSetting === undefined) return finding;
  const name = variableOf(missingSetting, seal, server);
  return warning(finding.code, finding.message, `Set it in the stanza, or set ${name} in the server's environment.`);
}

/** Of Vault Enterprise 1.16 and later, by its documentation. */
const MOST = 3;

/**
 * What is wrong with how many seals are active. Vault Enterprise can have up to three, each of which opens the server:
 * then none may be taken out for the sake of this check. OpenBao has one.
 */
function severalSeals({ multiseal }: ServerConfig, active: readonly SealEntry[], server: Server): Finding[] {
  if (active.length < 2) return [];
  const places = active.map(({ place }) => place).join(', ');
  const count = `${active.length} seals are active (${places})`;
  if (server !== 'vault') {
    return [fault('seal', count, 'Keep only one seal. During a migration, set disabled = true in the old one.')];
  }
  if (!multiseal) {
    return [
      fault(
        'seal',
        `${count}, but enable_multiseal is not set`,
        'If each of them should be able to unseal the server (Vault Enterprise 1.16 and later), add enable_multiseal = true. In a migration, set disabled = true in the old one.',
      ),
    ];
  }
  const names = active.map(({ type, settings }) => settings.get('name') ?? type);
  const twice = new Set(names.filter((name, index) => names.indexOf(name) !== index));
  return [
    ...(active.length > MOST ? [fault('seal', `${count}: Vault supports at most ${MOST}`)] : []),
    ...active
      .filter(({ settings }) => !/^\d+$/.test(settings.get('priority') ?? ''))
      .map(({ place }) =>
        fault(
          'seal',
          `priority is missing or not a number (${place})`,
          'Set a priority for each seal; 1 is tried first.',
        ),
      ),
    ...[...twice].map((name) =>
      fault('seal', `two seals are named ${JSON.stringify(name)} (${places})`, 'Give each seal a unique name.'),
    ),
  ];
}

/**
 * What of a `quorate-kms` seal goes before `key_label` of its stanza, or narrows it: settings of single tokens, ids, and
 * variables. With these in place, another `key_label` changes nothing, or finds no key.
 * @param given what the plugin's environment says, as far as it is known.
 */
export function overridingSettings({ settings }: SealEntry, given: readonly GivenSetting[]): readonly string[] {
  return [
    ...[...settings.keys()].filter((key) => key !== 'key_label' && /^(?:token\d+_)?key_(?:label|id)$/.test(key)),
    ...given
      .filter(({ key }) => /^key_(?:label|id)$/.test(key))
      .map(({ variable }) => `${variable} (in the server's environment)`),
  ];
}

/** Variables that go before what the stanza of a `quorate-kms` seal says: most often left over from another seal. */
export function overridingVariables(
  { settings, place }: SealEntry,
  given: readonly GivenSetting[],
): readonly Finding[] {
  return given
    .filter(({ key, value }) => (settings.get(key) ?? value) !== value)
    .map(({ variable, key }) =>
      warning(
        'environment',
        `${variable} overrides ${key} in the stanza (${place})`,
        "Remove the variable from the server's environment, unless this is intended.",
      ),
    );
}

/** A common `key_label` that no token uses, since each has its own: a change of it would change nothing. */
function idleKeyLabel({ settings, place }: SealEntry): readonly Finding[] {
  const tokens = new Set([...settings.keys()].flatMap((key) => /^(token\d+)_/.exec(key)?.[1] ?? []));
  if (tokens.size === 0 || !settings.has('key_label')) return [];
  if (![...tokens].every((token) => (settings.get(`${token}_key_label`) ?? '') !== '')) return [];
  return [
    warning(
      'seal',
      `key_label is not used: each token has its own (${place})`,
      'Remove either the shared key_label or the per-token ones.',
    ),
  ];
}
