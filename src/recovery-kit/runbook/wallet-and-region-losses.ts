import { resolve } from 'node:path';
import type { Config, WalletConfig } from '../../config/config.ts';
import { resolveMpcNodeAuth } from '../../config/wallets.ts';
import { formatLocation } from './cluster.ts';
import { code, commands, heading, list, paragraph, plain } from './markdown.ts';

type NodeConfig = WalletConfig['nodes'][string];

export const formatBackupQuorum = ({ threshold, custodians }: NonNullable<NodeConfig['backup']>): string =>
  `${threshold} of ${custodians.map(({ name }) => plain(name)).join(', ')}`;

const listCopies = (config: Config, { backup }: NodeConfig): { folder: string; region?: string | undefined }[] =>
  (backup?.copies ?? []).map((copy) => ({ ...copy, folder: resolve(config.folder, copy.folder) }));

export function renderWalletLosses(config: Config): string[] {
  return Object.entries(config.wallets).flatMap(([wallet, { threshold, nodes }]) => [
    heading(2, `The wallet ${wallet}`),
    paragraph(
      `${threshold} of the nodes ${Object.keys(nodes).join(', ')} sign together. Delete nothing. Recover a node's`,
      `cluster first. The operator's commands need an operator's login: add ${code('--login')} if it is not the one in`,
      `${code('quorate.yaml')}.`,
    ),
    ...Object.entries(nodes).flatMap(([name, node]) => renderLostNode(config, wallet, name, node)),
  ]);
}

function renderLostNode(config: Config, wallet: string, name: string, node: NodeConfig): string[] {
  const target = `${wallet} --node ${name}`;
  const usesAppRole = resolveMpcNodeAuth(wallet, name, node)?.method === 'approle';
  const copies = listCopies(config, node).map(formatLocation).join(', ');
  return [
    heading(3, `${wallet}: the node ${name} is lost`, `wallet/${wallet}/${name}`),
    paragraph(
      `The node stores its share in the cluster ${code(node.cluster)}. If it still has its signing key, skip`,
      `${code('enroll')} and ${code('replace-key')}. On the new node, create a signing key:`,
    ),
    commands(`quorate shares enroll ${wallet}`),
    paragraph(
      `As an operator, with ${code('NEW_KEY')} set to the printed key. Then give the node the changed`,
      `${code('quorate.yaml')}${usesAppRole ? ' and its new SecretID' : ''}.`,
    ),
    commands(
      `quorate shares replace-key ${target} --key "$NEW_KEY"`,
      `quorate shares setup ${target}${usesAppRole ? ' --secret-ids secrets' : ''}`,
      `quorate shares refresh ${wallet}`,
    ),
    ...(node.backup === undefined
      ? [
          paragraph(
            '**This node has no backup.** If a threshold of the other nodes remains, have your MPC program generate a new',
            'share for it in a key refresh. Otherwise the wallet cannot sign again.',
          ),
        ]
      : [
          paragraph(
            `On the node, with ${formatBackupQuorum(node.backup)}, and with ${code('BACKUP')} set to the node's newest`,
            `backup${copies === '' ? '' : ` in ${copies}`}:`,
          ),
          commands(`quorate shares restore ${target} --backup "$BACKUP"`),
          paragraph(
            'Then start the node, sign a test message, and refresh the shares. To decrypt the backup with only gpg and',
            `Python, follow its ${code('README.txt')}.`,
          ),
        ]),
  ];
}

/** Renders, for each region, what is lost with it and what remains to recover from. */
export function renderRegionLosses(config: Config): string[] {
  const clusters = Object.entries(config.clusters).map(([name, { region = name, peers, snapshots = [] }]) => ({
    name,
    region,
    snapshots,
    peers: peers.map((peer) => ({ ...peer, region: peer.region ?? region })),
  }));
  const nodes = Object.entries(config.wallets).flatMap(([wallet, one]) =>
    Object.entries(one.nodes).map(([name, node]) => ({
      wallet,
      name,
      region: node.region ?? config.clusters[node.cluster]?.region ?? node.cluster,
      copies: listCopies(config, node),
    })),
  );
  const servers = clusters.flatMap((cluster): readonly { region: string }[] =>
    cluster.peers.length === 0 ? [cluster] : cluster.peers,
  );
  const regions = new Set([...servers, ...nodes].map(({ region }) => region));
  return [
    heading(2, 'A region is lost', 'region'),
    paragraph('Recover the clusters first, then the logins, then the wallet nodes.'),
    ...[...regions].flatMap((region) => {
      const describeSources = (noun: string, locations: ReturnType<typeof listCopies>): string => {
        const outside = locations.filter((one) => one.region !== region);
        if (outside.length === 0) return `**quorate.yaml names no ${noun} outside this region.**`;
        const doubt = outside.some((one) => one.region === undefined)
          ? ' A folder without a region may be lost too.'
          : '';
        return `Use the ${noun} in ${outside.map(formatLocation).join(', ')}.${doubt}`;
      };
      const lostClusters = clusters.flatMap(({ name, peers, snapshots, region: home }) => {
        const lost = peers.filter((peer) => peer.region === region);
        if (peers.length === 0 ? home !== region : lost.length === 0) return [];
        return lost.length * 2 < peers.length
          ? `Follow "${plain(name)}: a server is lost" for ${lost.map((peer) => code(peer.name)).join(', ')}.`
          : `Follow "${plain(name)}: the whole cluster is lost". ${describeSources('snapshots', snapshots)}`;
      });
      const lostNodes = nodes
        .filter((node) => node.region === region)
        .map(
          ({ wallet, name, copies }) =>
            `Follow "${wallet}: the node ${name} is lost". ${describeSources('backups', copies)}`,
        );
      return [heading(3, `The region ${plain(region)}`), list([...lostClusters, ...lostNodes])];
    }),
  ];
}
