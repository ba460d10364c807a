import { relative } from 'node:path';
import { renderScenarioSummary } from '../scenario/summary.ts';
import type { DisasterRehearsal } from './rehearse.ts';

/** Renders the result of a disaster rehearsal as text. */
export function renderDisasterRehearsalSummary(rehearsal: DisasterRehearsal, elapsedMs: number): string[] {
  const { directory, runbook, recoverySeconds, secretRecovered, oldLoginRefused } = rehearsal;
  return renderScenarioSummary(rehearsal, elapsedMs, {
    success: 'the kit, a snapshot and a quorum were enough',
    servers: 'servers',
    rows: {
      'runbook': relative(directory, runbook),
      'recovery': `took ${recoverySeconds} s`,
      'secret': secretRecovered ? 'read back from the new cluster' : 'NOT recovered',
      'old login': oldLoginRefused ? 'rejected' : 'STILL VALID',
    },
  });
}
