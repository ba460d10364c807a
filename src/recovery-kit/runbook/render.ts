import { formatUtcMinute } from '../../core/text-layout.ts';
import { CHECKSUMS_FILE, SECRETS_FOLDER } from '../format.ts';
import type { Installation } from '../installation.ts';
import { getKitManifestPath } from '../newest-manifest.ts';
import { formatLocation, formatQuorum, formatServer, type RunbookCluster } from './cluster.ts';
import { renderClusterLosses } from './cluster-losses.ts';
import { code, commands, heading, list, paragraph, plain } from './markdown.ts';
import { formatBackupQuorum, renderRegionLosses, renderWalletLosses } from './wallet-and-region-losses.ts';

/** The folder that the runbook's first section copies the kit to. */
export const WORKING_COPY_FOLDER = 'recovery';

interface RunbookInput {
  readonly installation: Installation;
  readonly clusters: readonly RunbookCluster[];
  /** Sentences about the things that could not be found out. */
  readonly unknown: readonly string[];
  readonly written: string;
  /** quorate's version. */
  readonly version: string;
}

export function renderRunbook({ installation, clusters, unknown, written, version }: RunbookInput): string {
  const { config } = installation;
  const blocks = [
    heading(1, 'Recovery runbook'),
    paragraph(
      `Written on ${formatUtcMinute(written)} UTC by quorate ${plain(version)}. Recover with that version or a later one.`,
      '**While any server is still unsealed, restart only the servers that a step names.**',
    ),
    ...(unknown.length === 0
      ? []
      : [heading(2, 'Not known when this kit was written'), list(unknown.map(plainSentence))]),
    ...renderStart(),
    heading(2, 'Secrets that are not in this kit'),
    list(listSecrets(installation, clusters)),
    ...clusters.flatMap((cluster) => [
      heading(2, `The cluster ${plain(cluster.name)}`),
      ...renderServers(cluster),
      ...renderClusterLosses(cluster, installation),
    ]),
    ...renderWalletLosses(config),
    ...renderRegionLosses(config),
    heading(2, 'After a recovery', 'afterwards'),
    paragraph(
      `The working copy is now the administrator's folder: keep its ${code('records')}, and commit its`,
      `${code('quorate.yaml')} and rosters, but never ${code(SECRETS_FOLDER)}. Write a new kit, and take it off site:`,
    ),
    commands('quorate kit "$KIT"'),
  ];
  return `${blocks.join('\n\n')}\n`;
}

const plainSentence = (text: string): string => text.split(' ').map(plain).join(' ');

function renderStart(): string[] {
  return [
    heading(2, 'Start here', 'start'),
    paragraph(`Run all commands in one ${code('bash')} or ${code('sh')}. They use these variables:`),
    list([
      `${code('KIT')}: the absolute path of this folder.`,
      `${code('SNAPSHOT')}: the absolute path of the snapshot to restore.`,
      `${code('SHARES')} (optional): ${code('--share-file FILE')} for each custodian. Without it, quorate prompts for the shares.`,
      `${code('RESTART')} (optional): a command that restarts the server ${code('$QUORATE_PEER')}. Without it, quorate asks you to.`,
      `${code('NEW_CA')} (optional): the CA certificate of new servers, if it is not the old one.`,
      `${code('SHARE_FILE')} (only without quorate): the encrypted share of the custodian who runs the command.`,
    ]),
    paragraph('Work in a copy, so that no secret reaches the kit:'),
    commands(
      `mkdir -m 700 ${WORKING_COPY_FOLDER}`,
      `cd ${WORKING_COPY_FOLDER}`,
      'cp -R "$KIT"/* .',
      'chmod -R u+w .',
      `sha256sum -c ${CHECKSUMS_FILE} || shasum -a 256 -c ${CHECKSUMS_FILE}`,
      `mkdir -m 700 ${SECRETS_FOLDER}`,
    ),
    paragraph('Copy the secret files that you still have to the paths below. Then go to the section for your loss.'),
  ];
}

function listSecrets({ config, portable, rosters }: Installation, clusters: readonly RunbookCluster[]): string[] {
  const serverSecrets = clusters.flatMap(({ name, config: { auth, kubernetes }, roster, hasAutoUnseal, seal }) => [
    ...(roster === undefined ? [`The shares of ${code(name)}: its custodians, whom no roster lists.`] : []),
    ...(hasAutoUnseal
      ? [
          `The key, and the PIN or credentials, of the seal of ${code(name)} (${code(seal ?? 'unknown')}): the operators of the HSM or key service. No snapshot opens without that key.`,
        ]
      : []),
    `The TLS keys of the servers of ${code(name)}: the servers' operators, who can have new ones issued.`,
    ...(kubernetes === undefined ? [] : [`The kubectl context ${code(kubernetes.context)}: the Kubernetes operators.`]),
    ...(auth.method === 'token' || (auth.method === 'userpass' && auth['password-file'] === undefined)
      ? [`The ${auth.method === 'token' ? 'token' : 'password'} of the login to ${code(name)}: the administrator.`]
      : []),
  ]);
  const walletSecrets = Object.entries(config.wallets).flatMap(([wallet, { nodes }]) =>
    Object.entries(nodes).flatMap(([name, { backup }]) => [
      `The keys and the login of the node ${name} of ${wallet}: the node, or its HSM.`,
      ...(backup === undefined
        ? []
        : [`The OpenPGP keys that decrypt that node's backups: ${formatBackupQuorum(backup)}.`]),
    ]),
  );
  return [
    ...[...rosters].map(
      ([target, roster]) =>
        `The shares of ${code(target)}, generation ${roster.generation}, and the OpenPGP keys that decrypt them: ${formatQuorum(roster)}.`,
    ),
    ...portable.secrets.map(
      ({ subject, source, path }) =>
        `${plainSentence(subject.replace(/^t/, 'T'))}: the administrator, in ${code(source)}. Copy it to ${code(path)}, with mode 600.`,
    ),
    ...serverSecrets,
    ...walletSecrets,
  ];
}

function renderServers(cluster: RunbookCluster): string[] {
  const { config, manifests, statuses, product, version, seal } = cluster;
  const requires = manifests[0]?.manifest.requires;
  const formatList = (items: readonly string[] | undefined): string =>
    items === undefined ? 'unknown' : items.join('; ') || 'none';
  const formatFields = (fields: readonly (string | undefined)[]): string =>
    fields.flatMap((field) => (field === undefined ? [] : [code(field)])).join(' ');
  const devices = requires?.['audit-devices']?.map(({ path, type, target }) => formatFields([path, type, target]));
  const plugins = requires?.plugins?.map((one) =>
    formatFields([one.type, one.name, one.version, one.command, one.sha256 && `sha256:${one.sha256}`]),
  );
  const { kubernetes } = config;
  const servers = [...new Set([...config.peers.map(({ name }) => name), ...statuses.keys()])].map((name) => {
    const [address, status] = [config.peers.find((peer) => peer.name === name)?.address, statuses.get(name)];
    const details = [address && code(address), status && formatServer(status.flavour, status.version)];
    return `The server ${code(name)}: ${details.filter(Boolean).join(', ')}`;
  });
  const snapshots = (config.snapshots ?? []).map((location) => {
    const found = manifests.find(({ folder }) => folder === location.folder);
    if (found === undefined) return `Snapshots: ${formatLocation(location)}, which had none.`;
    const writer = formatServer(found.manifest.server, found.manifest.version);
    return `Snapshots: ${formatLocation(location)}. The newest was ${code(found.name)}, from ${writer}. If its manifest is lost, put ${code(getKitManifestPath(found))} beside it.`;
  });
  return [
    list([
      ...(kubernetes === undefined
        ? []
        : [`The pods ${code(kubernetes.selector)} in the namespace ${code(kubernetes.namespace)}`]),
      ...servers,
      ...snapshots,
    ]),
    paragraph('A new server needs:'),
    list([
      `${product === undefined ? "The snapshot's product and version" : formatServer(product, version)} or later, with Raft storage.`,
      `The seal: ${seal === undefined ? 'unknown' : code(seal)}${cluster.hasAutoUnseal ? ', with the same key' : ''}.`,
      `Audit devices, which must be writable${product === 'vault' ? '' : " (OpenBao also needs them in each server's configuration)"}: ${formatList(devices)}.`,
      `Plugins, in its ${code('plugin_directory')}: ${formatList(plugins)}.`,
      `For a large snapshot, ${code('http_read_timeout = "1h"')} in its ${code('listener')} stanza.`,
    ]),
  ];
}
