import { renderScenarioSummary } from '../scenario/summary.ts';
import type { DatabaseRehearsal } from './rehearse.ts';

/** Renders the result of a database rehearsal as text. */
export function renderDatabaseRehearsalSummary(rehearsal: DatabaseRehearsal, elapsedMs: number): string[] {
  const { username, proved, userDropped, loginRefused } = rehearsal;
  return renderScenarioSummary(rehearsal, elapsedMs, {
    success: 'the job ran, and its PostgreSQL user was dropped',
    servers: 'servers',
    rows: {
      user: username,
      revocation: `${proved ? 'verified' : 'NOT verified'} by quorate db exec --prove`,
      pg_roles: userDropped ? 'the user is gone' : 'the user STILL EXISTS',
      login: `${loginRefused ? 'refused' : 'ACCEPTED'} by PostgreSQL`,
    },
  });
}
