import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { renderSnapshotManifest } from '../ceremony/snapshot/manifest.ts';
import { CONFIG_FILE, configSchema, type Config } from '../config/config.ts';
import { parseYamlDocument, renderYaml } from '../core/documents/yaml.ts';
import { version } from '../core/package-info.ts';
import { assertNoSecret } from './assert-no-secret.ts';
import { listFacts } from './facts.ts';
import { KIT_INDEX_FILE, type KitFiles, renderKitIndex, RUNBOOK_FILE } from './format.ts';
import { type Installation, readInstallation } from './installation.ts';
import { getKitManifestPath } from './newest-manifest.ts';
import { getKitPgpKeyPath, getKitSecretIdPath } from './portable-config.ts';
import { getKitScriptPath, renderReplaceCeremonyLoginScript } from './replace-login-script.ts';
import { describeRunbookCluster, type PeerSealStatuses, type RunbookCluster } from './runbook/cluster.ts';
import { renderRunbook } from './runbook/render.ts';

export interface RecoveryKit {
  readonly time: string;
  /** All files except the checksums. */
  readonly files: KitFiles;
  /** Sentences about the things that could not be found out. */
  readonly unknown: readonly string[];
}

/**
 * Builds the files of the kit for `folder`, and writes nothing.
 * @param statuses by cluster name.
 * @throws QuorateError the error of a file that cannot be read; `file-invalid` if a file would hold a secret.
 */
export async function buildRecoveryKit(
  config: Config,
  folder: string,
  statuses: ReadonlyMap<string, PeerSealStatuses>,
): Promise<RecoveryKit> {
  const installation = await readInstallation(config, folder);
  for (const { kind, path, error } of installation.unreadable) {
    // A cluster has no roster before its init, and a backup custodian's key may be only on the node.
    const mayBeMissing = (kind === 'roster' || kind === 'pgp-key') && error.code === 'file-missing';
    // The earlier kit may hold the last copy of a lost file.
    if (!mayBeMissing || existsSync(join(folder, path))) throw error;
  }
  const clusters = installation.clusters.map((one) =>
    describeRunbookCluster(one, installation.rosters.get(one.name), statuses.get(one.name)),
  );
  const missingKeys = installation.unreadable.flatMap(({ kind, subject, source }) =>
    kind === 'pgp-key' ? [`The kit lacks ${subject}: ${source} does not exist.`] : [],
  );
  const unknown = [...listUnknownPeople(installation), ...missingKeys, ...clusters.flatMap(listUnknownOfServers)];
  const time = new Date().toISOString();
  const comment = `A copy for recovery. Its paths are relative to a working copy: see ${RUNBOOK_FILE}.`;
  const files = new Map([
    [CONFIG_FILE, renderYaml(installation.portable.settings, { comment })],
    ...installation.files.map(({ path, content }) => [path, content] as const),
    ...[...installation.keys].map(([fingerprint, key]) => [getKitPgpKeyPath(fingerprint), key] as const),
  ]);
  for (const { name, manifests } of clusters) {
    for (const found of manifests) files.set(getKitManifestPath(found), renderSnapshotManifest(found.manifest));
    const script = renderReplaceCeremonyLoginScript(config, name, `../${getKitSecretIdPath(name)}`);
    if (script !== undefined) files.set(getKitScriptPath(name), script);
  }
  files.set(RUNBOOK_FILE, renderRunbook({ installation, clusters, unknown, written: time, version }));
  const facts = Object.fromEntries(listFacts(installation).map(({ subject, digests }) => [subject, [...digests]]));
  files.set(
    KIT_INDEX_FILE,
    renderKitIndex({ kit: 1, written: time, quorate: version, files: [...files.keys()], facts }),
  );
  parseYamlDocument(files.get(CONFIG_FILE) ?? '', configSchema, { file: `the kit's ${CONFIG_FILE}` });
  const sources = installation.files.map(({ path, source }) => [path, source] as const);
  assertNoSecret(files, new Map([[CONFIG_FILE, config.file], ...sources]));
  return { time, files, unknown };
}

function listUnknownPeople({ clusters, rosters, keys }: Installation): string[] {
  const targets = clusters.flatMap(({ name, config }) => [
    name,
    ...config.namespaces.map(({ path }) => `${name}/${path}`),
  ]);
  return targets.flatMap((target) => {
    const roster = rosters.get(target);
    if (roster === undefined) return [`The custodians of ${target} are unknown: it has no roster.`];
    const holders = roster.shares.filter(({ pgp = '' }) => !keys.has(pgp)).map(({ holder }) => holder);
    return holders.length === 0
      ? []
      : [
          `The OpenPGP public keys of ${holders.join(', ')} (${target}) are missing: put them into keys/ beside quorate.yaml, and their fingerprints into the roster.`,
        ];
  });
}

function listUnknownOfServers({ name, config, statuses, manifests }: RunbookCluster): string[] {
  const silent = config.peers.filter((peer) => !statuses.has(peer.name)).map((peer) => peer.name);
  const unknown = [];
  if (statuses.size === 0) unknown.push(`No server of ${name} responded, so the running version and seal are unknown.`);
  else if (silent.length > 0) unknown.push(`The version of ${silent.join(', ')} (${name}) is unknown: no response.`);
  if (config.snapshots === undefined || config.snapshots.length === 0)
    unknown.push(`The snapshots of ${name} are unknown: list their folders under snapshots in quorate.yaml.`);
  for (const { folder } of config.snapshots ?? []) {
    if (!manifests.some((one) => one.folder === folder)) unknown.push(`No snapshot of ${name} was found in ${folder}.`);
  }
  const requires = manifests[0]?.manifest.requires;
  const lists = [...(requires?.['audit-devices'] ? [] : ['audit devices']), ...(requires?.plugins ? [] : ['plugins'])];
  if (lists.length > 0)
    unknown.push(`The ${lists.join(' and ')} of ${name} are unknown: they come from the newest snapshot's manifest.`);
  return unknown;
}
