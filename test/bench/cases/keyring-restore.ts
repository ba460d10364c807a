import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { endAll } from '../../support/at-end.ts';
import { findBackup, pieceOptions } from '../../support/wallet-backup.ts';
import { createKeyringNode, type KeyringNode, NORTH_KEYRING } from '../../wallet/programs/keyring-node.ts';
import type { Benchmark, Side } from '../case.ts';
import { FEW_CUSTOMERS, MANY_CUSTOMERS, preparePlatform } from '../platform.ts';
import { processSide } from '../process-side.ts';
import { environment, QUORATE } from '../quorate.ts';

async function prepareRestore(node: KeyringNode, customers: number): Promise<Side> {
  const boot = await preparePlatform(node, customers);
  const backup = await findBackup(node.storage, 'north', 1);
  const restore = processSide({
    commands: [
      [QUORATE, 'shares', 'restore', ...NORTH_KEYRING, '--backup', backup, ...pieceOptions(backup, 'Anna', 'Bert')],
    ],
    env: environment(node.env),
    cwd: node.folder,
    before: () => rm(join(node.folder, 'north', 'customers.epoch-1.key')),
  });
  return async () => {
    const { time = NaN, memory = NaN } = await restore();
    const booted = await boot();
    return { time: time + booted.time, memory: Math.max(memory, booted.memory) };
  };
}

/**
 * `shares restore` of a keyring whose key was lost, then the platform example's boot and first answer, with 100,000
 * customers against 10. The node's database is already in place.
 */
export const benchmark: Benchmark = {
  name: 'keyring-restore',
  measures: [
    { measure: 'time', unit: 'ms', goal: 1.1 },
    { measure: 'memory', unit: 'MB', goal: 1.1 },
  ],
  runs: 9,
  async prepare() {
    try {
      const node = await createKeyringNode();
      const reference = await prepareRestore(node, FEW_CUSTOMERS);
      return { reference, ours: await prepareRestore(node, MANY_CUSTOMERS), close: endAll };
    } catch (error) {
      await endAll();
      throw error;
    }
  },
};
