import { describe, expect, it } from 'vitest';
import type { AuditEntry } from '../../../src/vault/audit/entry.ts';
import { getRequestKind, SpikeRule } from '../../../src/watch/baseline/spikes.ts';
import type { WatchFinding } from '../../../src/watch/finding.ts';
import { sampled } from '../samples.ts';

const AT = Date.UTC(2026, 11, 20, 12);
const answerTo = (what: string): AuditEntry => sampled(what).findLast(({ type }) => type === 'response')!;

/** The read that a standby answered, of other secrets. */
const reads = (count: number): AuditEntry[] => {
  const entry = answerTo('a read that a standby answers');
  return Array.from({ length: count }, (_, index) => ({
    ...entry,
    request: { ...entry.request, id: `read-${index}`, path: `kvx/data/app-${index}` },
  }));
};

function judge(rule: SpikeRule, entries: readonly AuditEntry[]): WatchFinding[] {
  const found: WatchFinding[] = [];
  for (const [index, entry] of entries.entries()) rule.see(entry, AT + index * 100, (finding) => found.push(finding));
  return found;
}

describe('what a call counts as', () => {
  it('is told by the entries of a server', () => {
    const kinds = ['a read that a standby answers', 'login', 'wrong secret id', 'denied', 'made-up', 'policy written'];
    expect(kinds.map((what) => getRequestKind(answerTo(what)))).toEqual([
      ...['secrets', 'logins', 'refusals', 'refusals', 'refusals'],
      undefined,
    ]);
  });

  it('is no secret that is read where a server only says when it was written', () => {
    const entry = answerTo('a read that a standby answers');
    const request = { ...entry.request, path: `${entry.request.mount_point!}metadata/app` };
    expect(
      getRequestKind({ ...entry, request, response: { data: { current_version: 1, versions: {} } } }),
    ).toBeUndefined();
    expect(getRequestKind({ ...entry, request, response: { data: { value: 'hmac-sha256:1' } } })).toBe('secrets');
  });

  it.each([
    ['database', 'read', 'database/creds/app', 'credentials'],
    ['pki', 'update', 'pki/issue/web', 'credentials'],
    ['ssh', 'update', 'ops/ssh/sign/admin', 'credentials'],
    ['token', 'update', 'auth/token/create', 'credentials'],
    ['token', 'update', 'auth/token/renew-self', undefined],
    ['transit', 'update', 'transit/sign/key', undefined],
    ['database', 'list', 'database/creds/', undefined],
    ['kv', 'update', 'secret/data/creds/app', undefined],
  ])('of %s, %s %s', (type, operation, path, kind) => {
    const entry = answerTo('policy written');
    expect(getRequestKind({ ...entry, request: { ...entry.request, mount_type: type, operation, path } })).toBe(kind);
  });
});

describe('spikes', () => {
  it('are told in full sentences, once', () => {
    const [finding, ...more] = judge(new SpikeRule(), reads(300));
    expect(more).toEqual([]);
    expect(finding).toMatchObject({
      rule: 'spike',
      severity: 'critical',
      subject: 'secrets root',
      who: 'root',
      what: '202 secrets read for the first time within ten minutes: the alert threshold is 200. This identity is new',
      labels: { kind: 'secrets' },
    });
  });

  it('count a secret once, whichever of its paths is read', () => {
    const twice = reads(150).flatMap((entry) => [
      entry,
      { ...entry, request: { ...entry.request, path: entry.request.path.replace('/data/', '/metadata/') } },
    ]);
    expect(judge(new SpikeRule(), twice)).toEqual([]);
  });

  it('go on from what was saved, and say when that is damaged', () => {
    const [first, second, third] = [new SpikeRule(), new SpikeRule(), new SpikeRule()];
    judge(first, reads(20));
    second.restore(JSON.parse(JSON.stringify(first.save())));
    third.restore({ version: 1 });
    expect(judge(second, reads(1))).toEqual([]);
    expect(judge(third, reads(2))).toMatchObject([{ rule: 'spike', subject: 'state' }]);
  });
});
