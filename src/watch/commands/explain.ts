import type { Context } from '../../cli/context.ts';
import { EXIT, type Exit, QuorateError } from '../../core/errors.ts';
import { Baseline, type Normal } from '../baseline/baseline.ts';
import { byId, matching, normalJson, overviewLines, weekLines } from '../baseline/explain.ts';
import { readState } from '../follow/state-file.ts';

/** `quorate watch --explain`: what a running watch has learnt of everybody, or of those who are named. */
export async function explain(
  { output }: Context,
  who: readonly string[],
  stateFile: string,
  falseAlarms: number,
): Promise<Exit> {
  const normals = await learntIn(stateFile, falseAlarms);
  const found = who.length === 0 ? normals : matching(normals, who);
  if (who.length > 0 && found.length === 0) {
    throw new QuorateError('usage', `there is no baseline for ${who.join(' ')}`, {
      hint: 'A baseline needs one day of logs. Specify a role, user or entity ID; quorate watch --explain lists the busiest.',
    });
  }
  output.result({ normal: found.map(normalJson) }, () =>
    who.length === 0 ? overviewLines(found) : [...byId(found).values()].flatMap((one) => [...weekLines(one), '']),
  );
  return EXIT.done;
}

/** @throws QuorateError `file-missing`, `file-invalid`, and as files do. */
async function learntIn(stateFile: string, falseAlarms: number): Promise<readonly Normal[]> {
  const state = await readState(stateFile);
  if (state === undefined) {
    throw new QuorateError('file-missing', `the state file ${stateFile} does not exist`, {
      hint: "quorate watch creates it while following a log. To read a service's state file, pass --state FILE.",
    });
  }
  const baseline = new Baseline(falseAlarms);
  const saved = state.rules['spike'];
  if (saved !== undefined && !baseline.restore(saved)) {
    throw new QuorateError('file-invalid', `the baseline in ${stateFile} is corrupt`, {
      hint: 'Run quorate watch to rebuild it.',
    });
  }
  return baseline.normal();
}
