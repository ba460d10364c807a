import { describe, expect, it } from 'vitest';
import {
  parseUsernameTemplate,
  getConnectionUsernamePattern,
  filterOrphanedUsers,
  findLeaseShortages,
  reportUserLeases,
} from '../../../src/database/doctor/orphaned-users.ts';
import { getDatabaseSetupEngine } from '../../../src/database/setup/select-engine.ts';
import type { DatabaseSetupConnection } from '../../../src/database/setup/schema.ts';

const connection = { name: 'app.one'.replace('.', '-'), admin: 'a', host: 'h', database: 'd' } as const;
const common = { ...connection, 'tls': 'disable', 'admin-password-file': 'f' } as const;

const templateFor = (engine: DatabaseSetupConnection['engine']) =>
  getDatabaseSetupEngine({ ...common, engine }).usernameTemplate({ ...common, engine });

describe('the names of a connection', () => {
  it("are those of the setup's own templates, and no others", () => {
    const pg = parseUsernameTemplate(templateFor('postgresql'), 'postgresql')?.regexp;
    expect(pg?.exec('app-one-app-read-abcdefghij12-1795412520')?.groups?.['time']).toBe('1795412520');
    for (const other of [
      'app-two-app-read-abcdefghij12-1795412520',
      'app-one-app-read-abcdefghij12-now',
      'xapp-one-app-read-abcdefghij12-1795412520',
      'app-one-app-read-abcdefghij12-1795412520x',
      'app-one',
    ]) {
      expect(pg?.test(other), other).toBe(false);
    }
    const my = parseUsernameTemplate(templateFor('mariadb'), 'mysql')?.regexp;
    expect(my?.test('app-one-5r8tex69ap-1795412525')).toBe(true);
    expect(my?.test('app-one-5r8tex69a-1795412525')).toBe(false);
  });

  it("are the plugin's own without a template, where those tell when a user was made", () => {
    const pattern = parseUsernameTemplate(undefined, 'postgresql')?.regexp;
    expect(pattern?.test('v-token-app-read-0123456789abcdefghij-1795412520')).toBe(true);
    expect(pattern?.test('quorate_admin')).toBe(false);
    expect(parseUsernameTemplate(undefined, 'mysql')).toBeUndefined();
  });

  it('are told apart by their roles where the plugin takes no template', () => {
    const names = (...allowedRoles: readonly string[]) =>
      getConnectionUsernamePattern({ allowedRoles, usernameTemplate: undefined }, 'redis')?.regexp;
    const name = 'V_JWT-REPO:OCTO/APP_APP-READ_0123456789ABCDEFGHIJ_1795412520';
    expect(names('app-read', 'app-write')?.exec(name)?.groups?.['time']).toBe('1795412520');
    expect(names('read')?.test(name)).toBe(false);
    expect(names('*')).toBeUndefined();
  });

  it.each([
    '{{printf "%s-%s" "app" (random 10)}}',
    '{{printf "%s-%s" (unix_time) (unix_time)}}',
    '{{printf "%d" (unix_time)}}',
    '{{printf "%s-%s" (.RoleName | sha256) (unix_time)}}',
    '{{printf "%s" "a" (unix_time)}}',
    'app-{{unix_time}}',
    '{{printf "%s-%s" "x" (unix_time)}}{{random 20}}',
  ])('are not guessed at from %s', (template) => {
    expect(parseUsernameTemplate(template, 'postgresql')).toBeUndefined();
  });

  it('are taken as text, not as an expression', () => {
    const pattern = parseUsernameTemplate('{{printf "a.*%s(%s" "x+" (unix_time)}}', 'postgresql')?.regexp;
    expect(pattern?.test('a.*x+(1795412520')).toBe(true);
    expect(pattern?.test('aQQxx(1795412520')).toBe(false);
  });
});

describe('orphans', () => {
  const user = (createdAtSeconds: number) => ({
    name: createdAtSeconds.toString(),
    createdAtSeconds,
    hasSession: false,
    canLogIn: true,
  });
  const leases = [{ issued: new Date(1_000_002_000).toISOString() }];

  it('are users around whose making no lease was issued, once they are old enough to have one', () => {
    const users = [1_000_000, 999_000, 1_000_030, 1_000_900, 999_900].map(user);
    const names = filterOrphanedUsers(users, leases, 1_001_000).map(({ createdAtSeconds }) => createdAtSeconds);
    // 1000000 has the lease; 1000900 is too young; 1000030 was made after that lease was.
    expect(names).toEqual([999_000, 1_000_030, 999_900]);
  });

  it.each([
    ['one lease for two users', [100, 130], [131], [[[100, 130], 1]]],
    ['a user that is too young to be an orphan', [100, 900], [100], [[[900], 1]]],
    ['a shortage beside a later user with a lease', [100, 100, 100, 500], [100, 500], [[[100, 100, 100], 2]]],
    ['a lease each, issued late', [100, 101, 102], [140, 101, 160], []],
    ['more leases than users', [100], [10, 100, 101], []],
  ])('counts each lease once: %s', (_name, created, issued, expected) => {
    const summaries = issued.map((seconds) => ({ issued: new Date(seconds * 1000).toISOString() }));
    const users = created.map(user);
    const shortages = findLeaseShortages(users, summaries);
    expect(shortages.map((one) => [one.users.map(({ name }) => Number(name)), one.missing])).toEqual(expected);
    const findings = reportUserLeases({ users, orphans: [], shortages }, { name: 'app' });
    expect(findings.map(({ severity }) => severity)).toEqual([expected.length === 0 ? 'ok' : 'warning']);
  });
});
