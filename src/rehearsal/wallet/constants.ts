/* The names in the wallet rehearsal. Paths are relative to its folder, and short, because users read them in commands. */

export const REHEARSAL_WALLET_NAME = 'treasury';
export const REHEARSAL_KEYRING_NAME = 'customers';

export interface RehearsalMpcNode {
  /** Also the name of the node's folder. */
  readonly name: string;
  /** The folder of the node's cluster, and its region. */
  readonly region: string;
  readonly custodians: readonly [string, string, string];
}

/** The node that is lost and restored. */
export const MPC_NODE_TO_DESTROY_AND_RESTORE: RehearsalMpcNode = {
  name: 'north',
  region: 'eu',
  custodians: ['Anna', 'Bert', 'Cora'],
};
const SOUTH: RehearsalMpcNode = { name: 'south', region: 'us', custodians: ['Dora', 'Emil', 'Finn'] };
export const REHEARSAL_MPC_NODES = [MPC_NODE_TO_DESTROY_AND_RESTORE, SOUTH] as const;
export const REHEARSAL_BACKUP_CUSTODIAN_THRESHOLD = 2;

/** Sets up the clusters, relays the nodes' statements, and is the administrator of the restore. */
export const REHEARSAL_OPERATOR_NAME = 'Olga';

export const WALLET_REHEARSAL_FOLDERS = {
  people: 'people',
  backups: 'backups',
  /** The example node's network: one subfolder for each protocol run. */
  mail: 'mail',
  handover: 'handover',
  records: 'records',
} as const;

export const WALLET_REHEARSAL_FILES = {
  program: 'frost-node.cjs',
  platformProgram: 'platform-node.cjs',
  usage: 'usage.json',
  samples: 'samples.jsonl',
  allowedSigners: 'allowed_signers',
} as const;
