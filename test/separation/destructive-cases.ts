import { ENTRY, rule } from './synthetic-cluster.ts';
import { give, harmingBy, reading, type Seed } from './seed.ts';

/** Ways to overwrite or to destroy. */
export const HARMS: readonly Seed[] = [
  harmingBy('overwriting', 'overwrites', `mpc/data/${ENTRY}`, 'update'),
  harmingBy('patching', 'overwrites', 'mpc/data/*', 'patch'),
  harmingBy('deleting', 'destroys', `mpc/delete/${ENTRY}`, 'update'),
  harmingBy('destroying versions', 'destroys', 'mpc/destroy/+/envelopes', 'update'),
  harmingBy('metadata', 'destroys', 'mpc/metadata/*', 'delete'),
  harmingBy('the number of versions', 'destroys', 'mpc/config', 'update'),
  harmingBy('unmounting', 'sys/mounts/mpc', 'sys/mounts/*', 'delete'),
  {
    ...reading('an older snapshot', 'snapshot', (at, who) => {
      give(at, who, rule('sys/storage/raft/snapshot-force', 'update'));
    }),
    gives: 'harms',
  },
  harmingBy('moving the mount away', 'sys/remount', 'sys/remount', 'update', 'sudo'),
];
