/* The names in the wallet rehearsal. Paths are relative to its folder, and short, because users read them in commands. */

export const WALLET = 'treasury';

export interface RehearsalNode {
  /** Also the name of the node's folder. */
  readonly name: string;
  /** The folder of the node's cluster, and its region. */
  readonly region: string;
  readonly custodians: readonly [string, string, string];
}

/** The node that is lost and restored. */
export const NORTH: RehearsalNode = { name: 'north', region: 'eu', custodians: ['Anna', 'Bert', 'Cora'] };
const SOUTH: RehearsalNode = { name: 'south', region: 'us', custodians: ['Dora', 'Emil', 'Finn'] };
export const NODES = [NORTH, SOUTH] as const;
export const BACKUP_THRESHOLD = 2;

/** Sets up the clusters, relays the nodes' statements, and is the administrator of the restore. */
export const OPERATOR = 'Olga';

export const FOLDERS = {
  people: 'people',
  backups: 'backups',
  /** The example node's network: one subfolder for each protocol run. */
  mail: 'mail',
  handover: 'handover',
  records: 'records',
} as const;

export const FILES = {
  program: 'frost-node.cjs',
  allowedSigners: 'allowed_signers',
} as const;
