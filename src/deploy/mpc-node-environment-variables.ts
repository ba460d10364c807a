import { omitUndefined } from '../core/omit-undefined.ts';
import type { Wallet } from '../wallet/shares/share-version-state.ts';

/** What a unit file or a manifest is filled in with for one node of a wallet. Nothing secret is in it. */
export interface MpcNodeDeployment {
  readonly wallet: string;
  readonly node: string;
  readonly threshold: number;
  /** Every node's pinned signing key, by name. */
  readonly signingKeys: ReadonlyMap<string, string>;
  readonly safeguards?: Pick<Wallet, 'formerKeys' | 'backups' | 'publicKey' | 'verifier'>;
  /** Those of all peers of its cluster. */
  readonly addresses: readonly string[];
  /** Every node's root certificate, by name, where the nodes talk to each other by TLS with them. */
  readonly tlsRoots?: ReadonlyMap<string, string>;
  readonly mount: string;
  readonly namespace?: string;
  readonly clusterId?: string;
  readonly program: readonly string[];
  /** How long it waits for its server, in seconds. */
  readonly wait: number;
}

/** Where the program finds its certificate and whom it trusts. It is in memory. */
export const NODE_TLS_FOLDER = '/run/quorate-tls';

/** What makes `quorate node boot` write the node's certificate first. */
export const buildBootTlsArguments = ({ tlsRoots }: MpcNodeDeployment): readonly string[] =>
  tlsRoots === undefined ? [] : ['--tls', NODE_TLS_FOLDER];

/** What `quorate node boot` reads from its environment, but for how it logs in. */
export function buildMpcNodeEnvironmentVariables(deployment: MpcNodeDeployment): Readonly<Record<string, string>> {
  const { node, threshold, signingKeys, tlsRoots, addresses, mount, namespace, clusterId } = deployment;
  const words = (pinned: ReadonlyMap<string, string>): string =>
    [...pinned].map(([name, value]) => `${name}=${value}`).join(' ');
  return {
    QUORATE_NODE_NAME: node,
    QUORATE_THRESHOLD: threshold.toString(),
    QUORATE_SIGNING_KEYS: words(signingKeys),
    ...(tlsRoots === undefined ? {} : { QUORATE_TLS_ROOTS: words(tlsRoots) }),
    ...safeguardVariables(deployment),
    QUORATE_MOUNT: mount,
    ...omitUndefined({ QUORATE_CLUSTER_ID: clusterId }),
    BAO_ADDR: addresses.join(' '),
    ...omitUndefined({ BAO_NAMESPACE: namespace }),
  };
}

function safeguardVariables({ safeguards = {} }: MpcNodeDeployment): Readonly<Record<string, string>> {
  const { formerKeys = [], backups = new Map<string, undefined>(), publicKey = '', verifier } = safeguards;
  const variables = {
    QUORATE_FORMER_SIGNING_KEYS: formerKeys.map(({ node, lastEpoch, key }) => `${node}=${lastEpoch}:${key}`).join(' '),
    QUORATE_BACKUP_NODES: [...backups.keys()].join(' '),
    QUORATE_PUBLIC_KEY: publicKey,
    QUORATE_SHARE_VERIFIER: verifier?.readsShare === true ? verifier.program : '',
  };
  return Object.fromEntries(Object.entries(variables).filter(([, value]) => value !== ''));
}
