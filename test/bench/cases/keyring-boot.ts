import { endAll } from '../../support/at-end.ts';
import { createKeyringNode } from '../../wallet/programs/keyring-node.ts';
import type { Benchmark } from '../case.ts';
import { FEW_CUSTOMERS, MANY_CUSTOMERS, preparePlatform } from '../platform.ts';

/** `node boot` and the platform example's first answer with 100,000 customers, against the same with 10. */
export const benchmark: Benchmark = {
  name: 'keyring-boot',
  measures: [
    { measure: 'time', unit: 'ms', goal: 1.1 },
    { measure: 'memory', unit: 'MB', goal: 1.1 },
  ],
  runs: 21,
  async prepare() {
    try {
      const node = await createKeyringNode();
      const reference = await preparePlatform(node, FEW_CUSTOMERS);
      return { reference, ours: await preparePlatform(node, MANY_CUSTOMERS), close: endAll };
    } catch (error) {
      await endAll();
      throw error;
    }
  },
};
