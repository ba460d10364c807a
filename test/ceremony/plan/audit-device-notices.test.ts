import { expect, it } from 'vitest';
import {
  describeUnprovedAuditDevice,
  listAuditDeviceNotices,
} from '../../../src/ceremony/plan/audit-device-notices.ts';

const file = (target: string) => ({ path: 'sys/audit/file', data: { type: 'file', options: { file_path: target } } });

it.each([
  [file('/var/log/vault/audit.log'), /writable .* on every peer/],
  [{ path: 'sys/audit/siem', data: { type: 'socket' } }, /reachable from every peer/],
])('warns before and after %j', (write, requirement) => {
  expect(listAuditDeviceNotices([write])).toMatchObject([
    { severity: 'note', message: expect.stringMatching(requirement) as string },
  ]);
  expect(describeUnprovedAuditDevice(write)).toMatch(/not proved for standbys.*step-down/);
});

it.each([file('stdout'), { path: 'sys/audit/file' }, { path: 'sys/audit-hash/file', data: {} }])(
  'is silent about %j',
  (write) => {
    expect([listAuditDeviceNotices([write]), describeUnprovedAuditDevice(write)]).toEqual([[], undefined]);
  },
);
