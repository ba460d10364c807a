import { describe, expect, it } from 'vitest';
import type { CustomAlertRule, AlertSuppressionRule } from '../../src/config/audit-watch.ts';
import {
  findAlertExceptionsThatNeverMatch,
  findAlertRulesThatNeverMatch,
} from '../../src/watch/validate-rules-and-exceptions.ts';

const rule = (more: Partial<CustomAlertRule>): CustomAlertRule => ({
  name: 'payroll',
  severity: 'info',
  paths: [],
  why: 'w',
  next: 'n',
  ...more,
});

describe('a rule of quorate.yaml', () => {
  it.each<Partial<CustomAlertRule>>([
    { paths: ['v1/kv/data/a'] },
    { paths: ['https://vault.example:8200/v1/kv/*'] },
    { paths: ['kv/data/a?version=1'] },
    { paths: ['kv//data/a'] },
    { paths: ['kv/data/{{identity.entity.id}}'] },
    { paths: ['sys/unseal'] },
    { paths: ['kv/data/{a,b}'] },
    { paths: ['kv/data/'] },
    { paths: ['kv/data/a/'], operations: ['read'] },
    { paths: ['kv/data/*'], operations: ['list'] },
    { paths: ['kv/metadata/payroll'], operations: ['list'] },
  ])('is reported with %j', (settings) => {
    expect(findAlertRulesThatNeverMatch([rule(settings)])).toEqual([
      expect.stringContaining('payroll can never match'),
    ]);
  });

  it('is accepted with paths that logs have', () => {
    const rules = [
      rule({ paths: ['/kv/data/+/a', 'sys/*'] }),
      rule({ paths: ['kv/metadata/a/'], operations: ['list'] }),
    ];
    expect(findAlertRulesThatNeverMatch(rules)).toEqual([]);
  });
});

describe('an exception', () => {
  const check = (more: Partial<AlertSuppressionRule>): string[] =>
    findAlertExceptionsThatNeverMatch({
      rules: [rule({})],
      exceptions: [{ rules: ['configuration', 'payroll'], reason: 'backup', until: '2027-01-01', ...more }],
    });

  it.each<[Partial<AlertSuppressionRule>, string]>([
    [{ rules: ['configurations'] }, 'unknown rule configurations'],
    [{ rules: ['sealed'], path: ['sys/seal'] }, 'can never match an alert of the rule sealed'],
    [{ path: ['v1/sys/mounts/*'] }, 'can never match v1/'],
    [{ since: '2027-01-02' }, 'has an until time that is not after its since time'],
  ])('is reported with %j', (settings, problem) => {
    expect(check(settings)).toEqual([expect.stringContaining(problem)]);
  });

  it('is accepted for built-in rules and those of the file', () => {
    expect(check({ path: ['sys/mounts/*'], refused: false })).toEqual([]);
  });
});
