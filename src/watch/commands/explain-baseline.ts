import type { CommandContext } from '../../cli/command-context.ts';
import { EXIT, type ExitStatus, QuorateError } from '../../core/errors.ts';
import { UsageBaseline, type IdentityBaselineSummary } from '../baseline/baseline.ts';
import {
  groupBaselinesByIdentity,
  filterBaselinesByIdentity,
  formatBaselineJson,
  formatBaselineOverview,
  formatWeeklyBaseline,
} from '../baseline/format.ts';
import { readWatchState } from '../follow/state-file.ts';

/** `quorate watch --explain`: shows the saved usage baselines of all identities, or of the named ones. */
export async function explainBaseline(
  { output }: CommandContext,
  names: readonly string[],
  stateFile: string,
  falseAlarms: number,
): Promise<ExitStatus> {
  const baselines = await readSavedBaselines(stateFile, falseAlarms);
  const selected = names.length === 0 ? baselines : filterBaselinesByIdentity(baselines, names);
  if (names.length > 0 && selected.length === 0) {
    throw new QuorateError('usage', `there is no usage baseline for ${names.join(' ')}`, {
      hint: 'Specify a role, user or entity ID that has at least one day of logs. To list the busiest identities, run quorate watch --explain without arguments.',
    });
  }
  output.result({ normal: selected.map(formatBaselineJson) }, () =>
    names.length === 0
      ? formatBaselineOverview(selected)
      : [...groupBaselinesByIdentity(selected).values()].flatMap((one) => [...formatWeeklyBaseline(one), '']),
  );
  return EXIT.done;
}

/** @throws QuorateError `file-missing`, `file-invalid`, and as files do. */
async function readSavedBaselines(stateFile: string, falseAlarms: number): Promise<readonly IdentityBaselineSummary[]> {
  const state = await readWatchState(stateFile);
  if (state === undefined) {
    throw new QuorateError('file-missing', `the state file ${stateFile} does not exist`, {
      hint: "quorate watch creates the state file while following a log. To read a service's state file, pass --state FILE.",
    });
  }
  const baseline = new UsageBaseline(falseAlarms);
  const saved = state.rules['spike'];
  if (saved !== undefined && !baseline.restore(saved)) {
    throw new QuorateError('file-invalid', `the usage baseline in ${stateFile} is corrupt`, {
      hint: 'Run quorate watch to rebuild the usage baseline.',
    });
  }
  return baseline.normal();
}
