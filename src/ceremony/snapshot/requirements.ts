import * as v from 'valibot';
import { rethrowUnexpected } from '../../core/errors.ts';
import { mayContainSecret } from '../../core/secret-detection.ts';
import { readPath } from '../../vault/api/node-vault-commands.ts';
import type { PeerSession, VaultRequestOptions } from '../../vault/cluster/peer.ts';
import { type PreflightFinding, preflightNotice } from '../preflight/findings.ts';

const REQUEST_TIMEOUT_MS = 10_000;

/** Control characters are refused, because these values are printed. */
const text = v.pipe(v.string(), v.maxLength(4096), v.regex(/^[^\p{C}\p{Zl}\p{Zp}]*$/u));

/**
 * The things outside a snapshot that a restored server needs on its machine. A missing list could not be read; an empty
 * list means that the cluster has none.
 */
export const snapshotRequirementsSchema = v.object({
  /** `target` is the file path or the socket address. Other options can hold secrets, and are never stored. */
  'audit-devices': v.optional(v.array(v.object({ path: text, type: text, target: v.optional(text) }))),
  /** External plugins only. `command` is the file's name in `plugin_directory`. */
  'plugins': v.optional(
    v.array(
      v.object({
        type: text,
        name: text,
        version: v.optional(text),
        command: v.optional(text),
        sha256: v.optional(text),
      }),
    ),
  ),
});

export type SnapshotRequirements = v.InferOutput<typeof snapshotRequirementsSchema>;

const optionalText = v.pipe(
  v.nullish(text),
  v.transform((value) => (value === '' || value === null ? undefined : value)),
);
const auditDevicesResponse = v.record(
  text,
  v.object({
    type: text,
    options: v.nullish(
      v.object({
        file_path: v.optional(optionalText),
        path: v.optional(optionalText),
        address: v.optional(optionalText),
      }),
    ),
  }),
);
const catalogResponse = v.object({
  detailed: v.array(
    v.object({
      type: text,
      name: text,
      builtin: v.boolean(),
      version: v.optional(optionalText),
      sha256: v.optional(optionalText),
    }),
  ),
});
const pluginResponse = v.object({ command: v.optional(optionalText), sha256: v.optional(optionalText) });

/** Reads the cluster's audit devices and external plugins. Leaves out a list that the session cannot read. */
export async function fetchSnapshotRequirements(
  session: PeerSession,
  signal: AbortSignal,
): Promise<SnapshotRequirements> {
  const root = session.inNamespace('');
  const options = { signal, timeout: REQUEST_TIMEOUT_MS };
  const devices = await fetchAuditDevices(root, options);
  const plugins = await fetchExternalPlugins(root, options);
  return { ...(devices && { 'audit-devices': devices }), ...(plugins && { plugins }) };
}

async function fetchAuditDevices(
  session: PeerSession,
  options: VaultRequestOptions,
): Promise<SnapshotRequirements['audit-devices']> {
  const devices = await tryRead(session, readPath('audits'), auditDevicesResponse, options);
  if (devices === undefined) return undefined;
  return Object.entries(devices).map(([path, { type, options: settings }]) => {
    // The file device also accepts `path`, the option's former name.
    const file = type === 'file' ? (settings?.file_path ?? settings?.path) : undefined;
    return { path, type, target: type === 'socket' ? settings?.address : file };
  });
}

async function fetchExternalPlugins(
  session: PeerSession,
  options: VaultRequestOptions,
): Promise<SnapshotRequirements['plugins']> {
  const catalog = await tryRead(session, readPath('readPluginCatalog'), catalogResponse, options);
  if (catalog === undefined) return undefined;
  const plugins: NonNullable<SnapshotRequirements['plugins']> = [];
  for (const { type, name, version, sha256 } of catalog.detailed.filter(({ builtin }) => !builtin)) {
    const query = version === undefined ? {} : { version };
    const entry = await tryRead(session, readPath('readPlugin', { type, name }), pluginResponse, { ...options, query });
    plugins.push({ type, name, version, command: entry?.command, sha256: entry?.sha256 ?? sha256 });
  }
  return plugins;
}

/** Returns undefined after any failure: a snapshot without these details is better than no snapshot. */
async function tryRead<Schema extends v.GenericSchema>(
  session: PeerSession,
  path: string,
  schema: Schema,
  options: VaultRequestOptions,
): Promise<v.InferOutput<Schema> | undefined> {
  try {
    const parsed = v.safeParse(schema, await session.read(path, options));
    return parsed.success ? parsed.output : undefined;
  } catch (error) {
    rethrowUnexpected(error);
    return undefined;
  }
}

/** Describes the requirements for an operator: one line for each device or plugin, and for each unknown list. */
export function describeSnapshotRequirements({
  'audit-devices': devices,
  plugins,
}: SnapshotRequirements = {}): readonly string[] {
  const deviceLines = devices?.map(
    ({ path, type, target }) =>
      `A restored server needs the audit device ${path} (${type}) to work${target === undefined ? '' : ` at ${target}`}.`,
  );
  const pluginLines = plugins?.map(({ type, name, version, command }) => {
    const plugin = [`the ${type} plugin`, name, version].filter((part) => part !== undefined).join(' ');
    return `A restored server needs ${plugin} in its plugin_directory${command === undefined ? '' : `, as ${command}`}.`;
  });
  return [
    ...(deviceLines ?? [
      "The snapshot's audit devices are unknown. A restored server needs their log paths and sockets to become active.",
    ]),
    ...(pluginLines ?? [
      "The snapshot's external plugins are unknown. A restored server needs their files in its plugin_directory.",
    ]),
  ];
}

/** Returns the description as preflight notices. A record refuses a line whose path or name looks like a secret. */
export function listRequirementNotices(requires: SnapshotRequirements | undefined): readonly PreflightFinding[] {
  const fallback = 'A restored server needs another audit device or plugin: see "requires" in the manifest.';
  return describeSnapshotRequirements(requires)
    .map((line) => preflightNotice('requires', line))
    .map((notice) => (mayContainSecret(notice.message) ? preflightNotice('requires', fallback) : notice));
}
