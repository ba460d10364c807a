import { describe, expect, it } from 'vitest';
import { evaluateRotationDue, type SecretMetadata, parseSecretMetadata } from '../../src/secrets/rotation-schedule.ts';
import { codeOf } from '../support/errors.ts';

const DAY = 86_400_000;
const now = Date.parse('2027-06-01T00:00:00Z');
const version = (created: string, more: object = {}): object => ({
  ...{ created_time: created, deletion_time: '', destroyed: false },
  ...more,
});
const metadata = (versions: Readonly<Record<string, object>>, more: object = {}): object => ({
  ...{ current_version: Math.max(0, ...Object.keys(versions).map(Number)), versions, custom_metadata: null },
  ...more,
});

describe('the metadata of a secret', () => {
  it('tell its age by the current version', () => {
    const versions = { 1: version('2026-01-01T00:00:00Z'), 2: version('2027-05-01T10:00:00.123456789Z') };
    const custom_metadata = { 'owner': ' team-a ', 'rotate-every': '90d' };
    expect(parseSecretMetadata('secret/app', metadata(versions, { custom_metadata }), now)).toEqual({
      ...{ path: 'secret/app', owner: 'team-a', rotateEvery: '90d', version: 2 },
      written: Date.parse('2027-05-01T10:00:00.123Z'),
    });
  });

  it.each([
    ['metadata alone', {}],
    ['a deleted version', { 1: version('2026-01-01T00:00:00Z', { deletion_time: '2026-02-01T00:00:00Z' }) }],
    ['a destroyed version', { 1: version('2026-01-01T00:00:00Z', { destroyed: true }) }],
  ])('are of no secret where there is %s', (_, versions) => {
    expect(parseSecretMetadata('secret/app', metadata(versions), now)).toBeUndefined();
  });

  it('are of a secret that is deleted later', () => {
    const versions = { 1: version('2027-01-01T00:00:00Z', { deletion_time: '2027-07-01T00:00:00Z' }) };
    expect(parseSecretMetadata('secret/app', metadata(versions), now)).toMatchObject({ version: 1, owner: undefined });
  });

  it.each([null, {}, { current_version: 1, versions: {} }, { current_version: 1, versions: { 1: {} } }])(
    'are refused in the shape %j',
    async (data) => {
      expect(await codeOf(() => parseSecretMetadata('secret/app', data, now))).toBe('server-response');
    },
  );
});

describe('a secret', () => {
  const aged = (days: number, rotateEvery?: string): SecretMetadata => ({
    ...{ path: 'secret/app', owner: undefined, version: 1 },
    ...{ written: now - days * DAY, rotateEvery },
  });
  const judged = (secret: SecretMetadata, every?: number, within = 0): string =>
    evaluateRotationDue(secret, { now, defaultIntervalSeconds: every, warningWindowSeconds: within }).state;

  it('is due when its time is over, by its own word first', () => {
    expect(judged(aged(90, '90d'))).toBe('due');
    expect(judged(aged(89, '90d'))).toBe('good');
    expect(judged(aged(89, '90d'), undefined, 2 * 86_400)).toBe('soon');
    expect(judged(aged(31), 30 * 86_400)).toBe('due');
    expect(judged(aged(31, '90d'), 30 * 86_400)).toBe('good');
  });

  it('is not good where nobody can tell', () => {
    expect(judged(aged(1))).toBe('unscheduled');
    expect(judged(aged(1, 'quarterly'))).toBe('unclear');
    expect(judged({ ...aged(1, '90d'), written: Number.NaN })).toBe('unclear');
  });
});
