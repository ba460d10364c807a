import { describe, expect, it } from 'vitest';
import { QuorateError } from '../../src/core/errors.ts';
import { ExpiringApiKeyRule, type WatchedApiKey } from '../../src/watch/expiring-api-keys.ts';
import type { Alert } from '../../src/watch/finding.ts';
import { AuditLogWatcher } from '../../src/watch/watcher.ts';
import { sampled } from './samples.ts';

const NOW = Date.UTC(2026, 11, 24);
const DAY = 86_400_000;
const key = (change: Partial<WatchedApiKey> = {}): WatchedApiKey => ({
  ...{ role: 'auth/approle/role/ci', accessor: 'a', holder: 'github-build', expires: NOW + 10 * DAY, isDue: true },
  ...change,
});

/** A watch whose server has other keys at each look, which an error stands for too. */
function watching() {
  let answer: readonly WatchedApiKey[] | QuorateError = [];
  const told: string[] = [];
  const keys = new ExpiringApiKeyRule(() =>
    answer instanceof Error ? Promise.reject(answer) : Promise.resolve(answer),
  );
  const tell = ({ state, finding: { what, who } }: Alert): void => {
    told.push(`${state} ${what}${who === undefined ? '' : `, ${who}`}`);
  };
  const watcher = new AuditLogWatcher({ rules: { 'expiring-key': keys }, tell });
  const look = async (now: number, next: typeof answer): Promise<string[]> => {
    answer = next;
    await keys.beside(watcher, now);
    watcher.pass(now);
    return told.splice(0);
  };
  return { keys, watcher, look };
}

const EXPIRES = 'the key a of the role ci expires: 2027-01-03 00:00 UTC, github-build';

describe('API keys that are about to expire', () => {
  it('are told of once, until they are replaced or revoked', async () => {
    const { look, keys } = watching();
    expect(await look(NOW, [key(), key({ accessor: 'b', isDue: false, expires: NOW + 20 * DAY })])).toEqual([
      `opened ${EXPIRES}`,
    ]);
    expect(keys.next).toBe(NOW + 10 * DAY);
    expect(await look(NOW + 2 * 3_600_000, [key()])).toEqual([]);
    expect(await look(NOW + DAY, [key({ isDue: false })])).toEqual([`resolved ${EXPIRES}`]);
  });

  it('stay an alert when they expire and nobody replaces them, for a week', async () => {
    const { look } = watching();
    await look(NOW + 9.5 * DAY, [key()]);
    for (let day = 10; day < 17; day += 0.5) expect(await look(NOW + day * DAY, [])).toEqual([]);
    expect(await look(NOW + 17 * DAY, [])).toHaveLength(1);
    const other = watching();
    await other.look(NOW + 9.5 * DAY, [key()]);
    expect(await other.look(NOW + 10 * DAY, [key({ accessor: 'b', isDue: false })])).toHaveLength(1);
  });

  it('are looked at again soon after somebody has changed keys, and are known after a restart', async () => {
    const { look, keys, watcher } = watching();
    const began = Date.now();
    await look(began, [key({ expires: began + DAY })]);
    const [entry] = sampled('wrong password');
    keys.see({ ...entry!, request: { operation: 'update', path: 'auth/approle/role/ci/secret-id-accessor/destroy' } });
    expect(await look(began + 30_000, [])).toEqual([]);
    expect(await look(Date.now() + 60_000, [])).toHaveLength(1);

    await look(began + 2 * DAY, [key({ expires: began + 3 * DAY })]);
    const again = new ExpiringApiKeyRule(() => Promise.resolve([]));
    const over: string[] = [];
    const restarted = new AuditLogWatcher(
      { rules: { 'expiring-key': again }, tell: ({ state }) => over.push(state) },
      watcher.save(),
    );
    await again.beside(restarted, began + 2 * DAY);
    expect(over).toEqual(['resolved']);
  });

  it('are not passed over in silence where the login does not work', async () => {
    const { look } = watching();
    expect(await look(NOW, new QuorateError('server-unreachable', 'vault-1 is away'))).toEqual([]);
    expect(await look(NOW + 60_000, new QuorateError('denied', 'refused'))).toEqual([
      'opened cannot list the API keys: refused',
    ]);
    expect(await look(NOW + 120_000, [])).toEqual(['resolved cannot list the API keys: refused']);
  });
});
