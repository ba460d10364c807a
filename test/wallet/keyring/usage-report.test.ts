import { describe, expect, it } from 'vitest';
import { assertVersionsUnused, parseUsageReport, type UsageReport } from '../../../src/wallet/keyring/usage-report.ts';

const time = '2027-01-12T09:00:00.000Z';
const versions = [
  { version: 1, created: time, imported: false, destroyed: { by: 'Ann', time } },
  { version: 2, created: time, imported: false },
  { version: 4, created: time, imported: false },
  { version: 5, created: time, imported: true },
];
const keyring = { name: 'customers', node: 'north', challenge: 'c', versions };
const report: UsageReport = {
  format: 'quorate-keyring-usage/1',
  keyring: 'customers',
  node: 'north',
  challenge: 'c',
  time,
  records: { 2: 0, 4: 9 },
  unreadable: 0,
};

function check(doomed: readonly number[], changes: Partial<UsageReport> = {}): void {
  assertVersionsUnused(keyring, doomed, parseUsageReport(JSON.stringify({ ...report, ...changes })), Date.parse(time));
}

describe('a usage report', () => {
  it('frees the versions that seal no record', () => {
    expect(() => {
      check([2, 5], { records: { 4: 9, 5: 0 } });
    }).not.toThrow();
  });

  it.each<[RegExp, number[], Partial<UsageReport>]>([
    [/newest key stays in use/, [4], { records: { 2: 9 } }],
    [/must be one of .* 2, 4, 5/, [1], {}],
    [/another keyring or node/, [2], { node: 'south' }],
    [/started before the keyring's last change/, [2], { challenge: 'd' }],
    [/last 24 hours/, [2], { time: '2027-01-11T08:59:00Z' }],
    [/last 24 hours/, [2], { time: '2027-01-12T12:00:00+01:00' }],
    [/no record at all/, [2], { records: { 4: 0 } }],
    [/1 record of no version/, [2], { unreadable: 1 }],
    [/3 records of no version/, [2], { records: { 1: 1, 4: 9, 6: 2 } }],
    [/version 5 still seals 1 record/, [2, 5], { records: { 4: 9, 5: 1 } }],
    [/says nothing about the imported version 5/, [2, 5], {}],
    [/"records" is missing or invalid/, [2], { records: { '02': 1, '4': 9 } }],
    [/"records" is missing or invalid/, [2], { records: { 2: -1, 4: 9 } }],
  ])('is refused: %s', (message, doomed, changes) => {
    expect(() => {
      check(doomed, changes);
    }).toThrow(message);
  });
});
