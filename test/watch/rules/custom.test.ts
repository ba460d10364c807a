import { describe, expect, it } from 'vitest';
import type { CustomAlertRule, AlertSuppressionRule } from '../../../src/config/audit-watch.ts';
import type { AuditEntry } from '../../../src/vault/audit/entry.ts';
import { createAlertExceptionMatcher } from '../../../src/watch/alert-exceptions.ts';
import type { WatchFinding } from '../../../src/watch/finding.ts';
import { createCustomRule } from '../../../src/watch/rules/custom.ts';

const NOON = Date.UTC(2026, 11, 24, 12);

const entry = (operation: string, path: string, namespace = ''): AuditEntry => ({
  type: 'response',
  time: new Date(NOON).toISOString(),
  auth: { display_name: 'userpass-eve' },
  request: { id: '1', operation, path, remote_address: '10.1.2.3', namespace: { path: namespace } },
});

function foundBy(rule: Partial<CustomAlertRule>, ...entries: readonly AuditEntry[]): string[] {
  const found: string[] = [];
  const own = createCustomRule({ name: 'payroll', severity: 'info', paths: [], why: 'w', next: 'n', ...rule });
  for (const one of entries) own.see(one, NOON, ({ what }) => found.push(what), { log: '' });
  return found;
}

describe('a rule of quorate.yaml', () => {
  it('takes paths as policies do', () => {
    const paths = ['kv/data/payroll/*', 'team/+/secret'];
    const entries = [
      entry('read', 'kv/data/payroll/a/b'),
      entry('read', 'kv/data/payrolls'),
      entry('read', 'a/secret', 'team/'),
      entry('read', 'a/b/secret', 'team/'),
      entry('read', 'kvXdata/payroll/a'),
    ];
    expect(foundBy({ paths }, ...entries)).toEqual(['read kv/data/payroll/a/b', 'read team/a/secret']);
  });

  it('takes a plus inside a segment literally, and ignores a leading slash', () => {
    const entries = [entry('read', 'kv/c++'), entry('read', 'kv/cc')];
    expect(foundBy({ paths: ['/kv/c++'] }, ...entries)).toEqual(['read kv/c++']);
  });

  it('is about some operations only, where it names them', () => {
    const entries = [entry('read', 'kv/a'), entry('delete', 'kv/a')];
    expect(foundBy({ paths: ['kv/*'], operations: ['delete'] }, ...entries)).toEqual(['delete kv/a']);
  });
});

describe('an exception', () => {
  const finding: WatchFinding = {
    rule: 'privileged-path',
    severity: 'critical',
    subject: '',
    who: 'approle (backup)',
    from: '10.1.2.3',
    what: 'a snapshot of everything: read sys/storage/raft/snapshot',
    request: { operation: 'read', path: 'sys/storage/raft/snapshot', refused: false },
    at: NOON,
    why: '',
    next: '',
  };
  const exception: AlertSuppressionRule = {
    rules: ['privileged-path'],
    reason: 'the nightly backup',
    until: '2027-01-01',
  };

  it.each<[string, Partial<AlertSuppressionRule>, boolean]>([
    ['a rule', {}, true],
    ['another rule', { rules: ['root-token'] }, false],
    ['all that it names', { who: 'approle (backup)', from: '10.1.0.0/16', about: 'sys/storage/raft/snapshot' }, true],
    ['the fields of a request', { path: ['sys/+/raft/*'], operation: ['read'], refused: false }, true],
    ['a longer path', { path: ['sys/storage'] }, false],
    ['another operation', { operation: ['update'] }, false],
    ['refused requests', { refused: true }, false],
    ['somebody else', { who: 'approle (ci)' }, false],
    ['another network', { from: '10.2.0.0/16' }, false],
    ['something else', { about: 'sys/raw' }, false],
    ['a time that has begun', { since: '2026-12-24T11:00:00Z', until: '2026-12-24T13:00:00Z' }, true],
    ['a time that is over', { until: '2026-12-24' }, false],
    ['a time to come', { since: '2026-12-25' }, false],
  ])('covers %s', (_what, change, covers) => {
    expect(createAlertExceptionMatcher([{ ...exception, ...change }])(finding)).toBe(covers);
  });
});
