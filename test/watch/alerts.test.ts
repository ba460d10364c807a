import { describe, expect, it } from 'vitest';
import { AlertTracker } from '../../src/watch/alerts.ts';
import type { WatchFinding } from '../../src/watch/finding.ts';

const HOUR = 3_600_000;

const finding = (change: Partial<WatchFinding> = {}): WatchFinding => ({
  rule: 'root-token',
  severity: 'critical',
  subject: 'a',
  what: 'a root token is in use',
  at: 0,
  why: '',
  next: '',
  quiet: 3600,
  ...change,
});

describe('alerts', () => {
  it('tell of what goes on once, and again when it was over', () => {
    const alerts = new AlertTracker();
    const told = [0, 1, HOUR, 3 * HOUR].map((at) => alerts.report(finding({ at })).map(({ state }) => state));
    expect(told).toEqual([['opened'], [], [], ['resolved', 'opened']]);
    expect(alerts.open.map(({ first, last, count }) => [first, last, count])).toEqual([[3 * HOUR, 3 * HOUR, 1]]);
  });

  it('keep apart what is about somebody else', () => {
    const alerts = new AlertTracker();
    for (const subject of ['a', 'b', 'a']) alerts.report(finding({ subject }));
    expect(alerts.open.map(({ count }) => count)).toEqual([2, 1]);
  });

  it('have an end, however many names somebody makes up', () => {
    const alerts = new AlertTracker();
    for (let name = 0; name < 5000; name += 1) alerts.report(finding({ subject: name.toString() }));
    expect(alerts.open.length).toBeLessThanOrEqual(201);
    expect(alerts.open.reduce((sum, { count }) => sum + count, 0)).toBe(5000);
  });

  it('show what clients sent as text', () => {
    const [alert] = new AlertTracker().report(
      finding({ what: 'read kv/\u001b[2J\u202e\ud800x', who: `s.${'aB3'.repeat(8)}`, labels: { wallet: 'a\nb' } }),
    );
    expect(alert?.finding).toMatchObject({
      what: 'read kv/\\u001b[2J\\u202e\\ud800x',
      who: '[redacted]',
      labels: { wallet: 'a\\u000ab' },
    });
    const [long] = new AlertTracker().report(finding({ what: 'x'.repeat(10_000) }));
    expect(long?.finding.what).toHaveLength(300);
  });
});
