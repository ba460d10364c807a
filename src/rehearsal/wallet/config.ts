import { relative } from 'node:path';
import { renderYaml } from '../../core/documents/yaml.ts';
import { type SimulatedCustodian, getSimulatedCustodian } from '../../local-cluster/simulated-custodians.ts';
import { CA_FILE } from '../../local-cluster/cluster-files.ts';
import { OPERATOR_TOKEN_FILE } from '../scenario/start-vault-server.ts';
import { REHEARSAL_CLUSTER } from '../render-ceremony-scripts.ts';
import {
  REHEARSAL_BACKUP_CUSTODIAN_THRESHOLD,
  WALLET_REHEARSAL_FOLDERS,
  type RehearsalMpcNode,
  REHEARSAL_KEYRING_NAME,
  REHEARSAL_WALLET_NAME,
} from './constants.ts';

export interface EnrolledRehearsalMpcNode extends RehearsalMpcNode {
  /** The address of its cluster. */
  readonly address: string;
  readonly signingKey: string;
}

/** Renders the quorate.yaml that a user would write, with paths relative to `directory`. */
export function renderWalletConfig(
  directory: string,
  nodes: readonly EnrolledRehearsalMpcNode[],
  people: readonly SimulatedCustodian[],
): string {
  const describeCustodian = (name: string): object => {
    const { pgpFile, fingerprint, sshFingerprint } = getSimulatedCustodian(people, name);
    return { name, pgp: { file: relative(directory, pgpFile), fingerprint }, ssh: { fingerprint: sshFingerprint } };
  };
  const describeNode = (node: EnrolledRehearsalMpcNode, login: string): object => ({
    'cluster': nameCluster(node),
    'region': node.region,
    'signing-key': node.signingKey,
    'auth': { 'method': 'approle', 'role-id': login, 'secret-id-file': `${login}.secret-id` },
    // Every command logs in again, and a kept rehearsal may be used for days.
    'role': { 'method': 'approle', 'secret-id-uses': 0, 'secret-id-ttl': '0s' },
    'backup': {
      threshold: REHEARSAL_BACKUP_CUSTODIAN_THRESHOLD,
      copies: [`${WALLET_REHEARSAL_FOLDERS.backups}/${node.name}`],
      custodians: node.custodians.map(describeCustodian),
    },
  });
  const config = {
    clusters: Object.fromEntries(nodes.map((node) => [nameCluster(node), describeCluster(node)])),
    wallets: {
      [REHEARSAL_WALLET_NAME]: {
        threshold: nodes.length,
        nodes: Object.fromEntries(nodes.map((node) => [node.name, describeNode(node, node.name)])),
      },
      [REHEARSAL_KEYRING_NAME]: {
        kind: 'keyring',
        threshold: nodes.length,
        nodes: Object.fromEntries(
          nodes.map((node) => [node.name, describeNode(node, `${node.name}-${REHEARSAL_KEYRING_NAME}`)]),
        ),
      },
    },
  };
  return renderYaml(config, { comment: 'A rehearsal: temporary clusters and simulated custodians on this machine.' });
}

/** Returns a name that marks the cluster as temporary in the output and the record. */
function nameCluster({ region }: RehearsalMpcNode): string {
  return `${REHEARSAL_CLUSTER}-${region}`;
}

function describeCluster({ region, address }: EnrolledRehearsalMpcNode): object {
  return {
    ca: `${region}/${CA_FILE}`,
    auth: { method: 'token-file', file: `${region}/${OPERATOR_TOKEN_FILE}` },
    peers: [{ name: `${region}-1`, address }],
  };
}
