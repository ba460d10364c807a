import { omitUndefined } from '../core/omit-undefined.ts';
import type { ClusterSelection } from './connect-cluster.ts';

/** The options by which a command learns which servers are meant. */
export const clusterOptions = {
  cluster: { value: 'NAME', description: 'cluster to use, if quorate.yaml defines several' },
  peer: { value: 'NAME', repeat: true, description: 'use only this peer (repeatable)' },
  address: { value: 'URL', description: 'address of a server that is not in quorate.yaml' },
  ca: { value: 'FILE', description: 'with --address: CA certificate file (PEM) or folder' },
  pin: { value: 'SHA256', description: "with --address: SHA-256 fingerprint of the server's certificate" },
} as const;

/** For commands that can work in a namespace. Without the option the environment's counts, as with `bao`. */
export const namespaceOption = {
  namespace: { value: 'PATH', description: 'full path of a namespace that has its own seal (OpenBao)' },
} as const;

/** For commands that log in. */
export const loginOption = {
  login: {
    value: 'METHOD,...',
    description: 'auth method and its settings, as under auth in quorate.yaml: jwt,role=ci,variable=ID_TOKEN',
  },
} as const;

/** The part of a command's values that chooses servers: empty where none of them does. */
export function pickClusterOptions(values: ClusterSelection): ClusterSelection {
  const { cluster, peer, address, ca, pin, namespace, login } = values;
  return omitUndefined({ cluster, peer, address, ca, pin, namespace, login });
}
