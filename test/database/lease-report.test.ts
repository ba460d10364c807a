import { describe, expect, it } from 'vitest';
import { describeRevocationAtEndOfRun, type DatabaseLeaseReport } from '../../src/database/lease-report.ts';
import type { DatabaseRevocationCheck } from '../../src/database/verify-user-revoked.ts';

const TIME = '2026-01-01T00:00:00.000Z';
const REVOKED = { at: TIME, tries: 1 };

function unrevokedReceipt(database?: DatabaseRevocationCheck): DatabaseLeaseReport {
  return {
    role: 'read',
    lease: 'database/creds/read/a',
    username: 'v-read-a',
    issued: TIME,
    ended: TIME,
    program: { status: null, signal: null },
    renewals: 0,
    revoked: null,
    expires: TIME,
    proof: { lease: 'unknown', token: 'gone', ...(database === undefined ? {} : { database }) },
    left: { why: 'late', said: 'sealed', closed: false, owns: [] },
    proved: false,
  };
}

describe('an earlier database user that is revoked only at the end of the run', () => {
  it('is proved by its lease without --prove', () => {
    expect(describeRevocationAtEndOfRun(unrevokedReceipt(), REVOKED)).toMatchObject({
      state: 'proved',
      facts: { revoked: REVOKED, proof: { lease: 'gone' } },
      left: [],
    });
  });

  it('is proved if the database refused it after the first attempt', () => {
    const database = { login: 'refused', session: 'none' } as const;
    expect(describeRevocationAtEndOfRun(unrevokedReceipt(database), REVOKED)).toMatchObject({
      state: 'proved',
      facts: { proof: { lease: 'gone', database } },
    });
  });

  it.each<DatabaseRevocationCheck>([
    { login: 'unknown', session: 'unknown' },
    { login: 'accepted', session: 'none' },
    { login: 'refused', session: 'open' },
  ])('is not proved after the answer login $login, session $session', (database) => {
    const { state, facts, left } = describeRevocationAtEndOfRun(unrevokedReceipt(database), REVOKED);
    expect(state).toBe('failed');
    expect(facts).toMatchObject({ revoked: REVOKED, proof: { lease: 'gone', database } });
    expect(left.join('\n')).toContain('v-read-a');
  });
});
