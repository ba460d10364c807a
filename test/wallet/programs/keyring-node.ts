import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { renderYaml } from '../../../src/core/documents/yaml.ts';
import { initialisedCluster, temporaryFolder } from '../../support/cluster.ts';
import { at } from '../../support/http.ts';
import { quorateHere } from '../../support/quorate.ts';
import { BackupCustodians, createStorage } from '../../support/wallet-backup.ts';

/** The node north, with a keyring of one version on a real cluster. */
export interface KeyringNode {
  /** Holds quorate.yaml, and the node's folder `north`. */
  readonly folder: string;
  /** The folder of the backups. */
  readonly storage: string;
  /** Selects the custodians' OpenPGP keys. */
  readonly env: Readonly<Record<string, string>>;
}

/** The arguments that select the keyring and the node. */
export const NORTH_KEYRING = ['customers', '--node', 'north', '--home', 'north'] as const;

export async function createKeyringNode(): Promise<KeyringNode> {
  const [{ cluster, rootToken }, custodians, folder, storage] = await Promise.all([
    initialisedCluster({ peers: 1 }),
    new BackupCustodians().create(),
    temporaryFolder('/dev/shm'),
    createStorage(),
  ]);
  const run = async (...args: readonly string[]): Promise<string> => {
    const { status, stdout, stderr } = await quorateHere(args, { cwd: folder });
    if (status !== 0) throw new Error(`quorate ${args.join(' ')}: ${stdout}${stderr}`);
    return stdout;
  };
  const nodes: Record<string, object> = {};
  for (const node of ['north', 'south'] as const) {
    await mkdir(join(folder, node), { mode: 0o700 });
    const enrolled: unknown = JSON.parse(
      await run('shares', 'enroll', 'customers', '--home', node, '--format', 'json'),
    );
    nodes[node] = {
      'cluster': 'main',
      'mount': `mpc-${node}`,
      'signing-key': at(enrolled, 'signingKey'),
      'auth': { 'method': 'approle', 'role-id': node, 'secret-id-file': `${node}.secret-id` },
      'role': { 'method': 'approle', 'secret-id-uses': 0 },
      'backup': custodians.describe(node, [storage]),
    };
  }
  const peers = [{ name: 'peer', address: cluster.peers[0]?.address }];
  const config = {
    clusters: { main: { peers, ca: cluster.caFile, auth: { method: 'token-file', file: 'token' } } },
    wallets: { customers: { 'kind': 'keyring', 'threshold': 2, 'accept-shared-root': true, nodes } },
  };
  await writeFile(join(folder, 'token'), rootToken, { mode: 0o600 });
  await writeFile(join(folder, 'quorate.yaml'), renderYaml(config));
  await run('shares', 'setup', 'customers', '--yes', '--secret-ids', '.');
  await run('keyring', 'create', ...NORTH_KEYRING);
  return { folder, storage, env: custodians.env };
}
