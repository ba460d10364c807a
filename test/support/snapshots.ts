import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'vitest';
import { type LiveCluster, temporaryFolder } from './cluster.ts';
import { at } from './http.ts';
import type { OperationsDesk } from './operations.ts';
import { leader } from './rotation-faults.ts';
import { serverBinary } from './server.ts';

/** Runs `quorate snapshot save`. @returns the snapshot's path. */
export async function saveSnapshot(desk: OperationsDesk, ...args: readonly string[]): Promise<string> {
  const ended = await desk.run('snapshot', 'save', 'backups', '--format', 'json', ...args);
  expect(ended.status, ended.stderr).toBe(0);
  return String(at(JSON.parse(ended.stdout), 'file'));
}

/** Saves a snapshot with the server's own command line. @returns its path. */
export async function saveWithServerCli(live: LiveCluster): Promise<string> {
  const { cluster, rootToken } = live;
  const folder = await temporaryFolder();
  const address = cluster.peers[await leader(live)]?.address ?? '';
  const env = { HOME: folder, VAULT_ADDR: address, VAULT_CACERT: cluster.caFile, VAULT_TOKEN: rootToken };
  const file = join(folder, 'cli.snap');
  await promisify(execFile)(await serverBinary(), ['operator', 'raft', 'snapshot', 'save', file], { env });
  return file;
}
