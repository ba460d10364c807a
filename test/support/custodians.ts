import { join } from 'node:path';
import { createSubprocessRunner } from '../../src/core/programs/run.ts';
import { createSimulatedCustodians, type SimulatedCustodian } from '../../src/local-cluster/simulated-custodians.ts';
import { atEnd } from './at-end.ts';
import { temporaryFolder } from './cluster.ts';

const cleanUps: (() => Promise<void>)[] = [];

atEnd(async () => {
  await Promise.all(cleanUps.splice(0).map((cleanUp) => cleanUp()));
});

/** People with real keys, gone at the end of the test file. */
export async function madeUpCustodians(...names: readonly string[]): Promise<readonly SimulatedCustodian[]> {
  const folder = join(await temporaryFolder(), 'people');
  const { people, cleanUp } = await createSimulatedCustodians({
    folder,
    names,
    run: createSubprocessRunner(process.env),
  });
  cleanUps.push(cleanUp);
  return people;
}
