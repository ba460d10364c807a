import { describe, expect, it } from 'vitest';
import { INPUT_NAMES, Inputs } from '../../action/inputs.ts';
import { type Plan, planStep } from '../../action/plan.ts';
import { inputVariables } from './metadata.ts';

type Given = Readonly<Record<string, string>>;

function plan(given: Given): Plan & { readonly warnings: readonly string[] } {
  const warnings: string[] = [];
  return { ...planStep(new Inputs(inputVariables(given)), (message) => warnings.push(message)), warnings };
}

describe('the command line of a step', () => {
  it('uses quorate db for role alone', () => {
    const login = { 'audience': 'https://v', 'login-role': 'ci', 'login-mount': 'gh' };
    expect(plan({ ...login, role: 'read', mount: 'a/b', run: 'x', prove: 'true', preset: 'pg\r\n\nurl\n' })).toEqual({
      ...{ kind: 'script', script: 'x', warnings: [] },
      args: [
        ...['db', 'exec', 'read', '--login=jwt,role=ci,github-audience=https://v,mount=gh', '--mount=a/b'],
        ...['--preset=pg', '--preset=url', '--prove', '--mask'],
      ],
    });
    expect(plan({ 'role': 'read', 'address': 'https://v', 'idempotency-key': 'k' })).toEqual({
      ...{ kind: 'lease', connection: ['--address=https://v'], warnings: [] },
      args: ['db', 'creds', 'read', '--address=https://v', '--format=github', '--idempotency-key=k'],
    });
  });

  it('passes each line to quorate exec as one option, and role as one more --db', () => {
    const { kind, args } = plan({
      ...{ role: 'read', mount: 'team/database', db: 'reports,prefix=REPORTS_\n  write \n', file: 'pgpass' },
      ...{ read: 'aws/creds/deploy#access_key=KEY', write: 'aws/sts/deploy?ttl=15m#secret_key=SECRET', prove: 'true' },
      ...{ 'kubernetes': 'deploy,namespace=apps\n', 'token-ttl': '1m', 'revoke-timeout': '5s', 'idempotency-key': 'k' },
    });
    expect(kind).toBe('later-steps');
    expect(args).toEqual([
      ...['exec', '--db=team/database/read', '--db=reports,prefix=REPORTS_', '--db=write'],
      ...['--kubernetes=deploy,namespace=apps', '--read=aws/creds/deploy#access_key=KEY'],
      ...['--write=aws/sts/deploy?ttl=15m#secret_key=SECRET', '--file=pgpass', '--prove'],
      ...['--token-ttl=1m', '--revoke-timeout=5s', '--idempotency-key=k', '--mask'],
    ]);
    expect(plan({ 'kv': 'a/b', 'run': 'x', 'on-expiry': 'restart' })).toMatchObject({
      kind: 'script',
      args: ['exec', '--kv=a/b', '--mask', '--on-expiry=restart'],
    });
  });

  it.each<[Given, string]>([
    [{ revoke: '' }, 'nothing to do'],
    [{ 'token-ttl': '1m', 'run': 'x' }, 'nothing to do'],
    [{ 'kv': 'a/b', 'on-expiry': 'term' }, 'on-expiry applies only with run'],
    [{ kv: 'a/b', prove: 'true' }, 'prove applies only with db'],
    [{ kv: 'a/b', file: 'pgpass' }, 'file applies only with role or db'],
    [{ db: 'read', format: 'pgpass', output: 'x' }, 'with db, use file'],
    [{ db: 'read', mount: 'other' }, 'write MOUNT/ROLE'],
    [{ kv: 'a/b', revoke: 'database/creds/read/x' }, 'kv does not apply to this revoke step'],
    [{ kv: 'a/b', role: 'read,prefix=X' }, 'role does not name a role'],
    [{ kv: 'a/b', role: 'other/read' }, 'role does not name a role'],
    [{ kv: 'a/b', role: 'read', mount: 'x,prefix=X' }, 'mount cannot contain commas'],
    [{ role: 'read', audience: 'a' }, 'go together'],
    [{ role: 'read', run: 'x', prove: 'yes' }, 'true or false'],
    [{ role: 'read', format: 'pgpass' }, 'name a file with output'],
  ])('refuses %j', (given, message) => {
    expect(() => plan(given)).toThrow(message);
  });

  it.each<[Given, string]>([
    [{ role: 'read', prove: 'true' }, 'prove applies only'],
    [{ role: 'read', output: 'x' }, 'a format other than github'],
    [{ 'role': 'read', 'run': 'x', 'idempotency-key': 'k' }, 'use db instead of role'],
    [{ role: 'read', login: 'token', audience: 'a' }, 'audience does not apply with login'],
    [{ role: 'read', format: 'url', output: 'x', preset: 'pg' }, 'the format url has none'],
    [{ role: 'read', revoke: 'database/creds/read/x' }, 'role does not apply to this revoke step'],
  ])('only warns about %j, which released workflows may have', (given, message) => {
    expect(plan(given).warnings).toEqual([expect.stringContaining(message)]);
  });

  it.each<Given>([{ role: 'r' }, { role: 'r', run: 'x' }, { kv: 'a/b' }, { db: 'r', run: 'x' }, { revoke: 'l' }])(
    'ignores no input silently beside %j',
    (base) => {
      const outcome = (given: Given): string => {
        try {
          return JSON.stringify(plan(given));
        } catch (error) {
          return String(error);
        }
      };
      expect(INPUT_NAMES.filter((name) => outcome({ ...base, [name]: 'true' }) === outcome(base))).toEqual([]);
    },
  );
});
