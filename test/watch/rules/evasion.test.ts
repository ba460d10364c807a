import { describe, expect, it } from 'vitest';
import type { AuditEntry } from '../../../src/vault/audit/entry.ts';
import type { Alert } from '../../../src/watch/finding.ts';
import { createWatchRules } from '../../../src/watch/create-rules.ts';
import { type WatcherState, AuditLogWatcher } from '../../../src/watch/watcher.ts';

const NOON = Date.UTC(2026, 11, 24, 12);

interface Call {
  readonly path: string;
  readonly who?: string;
  readonly operation?: string;
  readonly refused?: true;
}

/** What is told of calls that follow each other by a minute. */
function toldOf(
  calls: readonly Call[],
  memory?: WatcherState,
): { readonly told: string[]; readonly memory: WatcherState } {
  const told: string[] = [];
  const tell = ({ finding: { who = 'nobody', what } }: Alert): void => {
    told.push(`${who}: ${what}`);
  };
  const { spike: _, ...rules } = createWatchRules();
  const watcher = new AuditLogWatcher({ rules, tell }, memory);
  for (const [index, { path, who, operation = 'update', refused }] of calls.entries()) {
    const at = NOON + index * 60_000;
    const entry: AuditEntry = {
      type: 'response',
      time: new Date(at).toISOString(),
      ...(who === undefined ? {} : { auth: { display_name: who } }),
      request: { id: index.toString(), operation, path, remote_address: '10.1.2.3' },
      ...(refused === true ? { error: 'permission denied' } : {}),
    };
    watcher.see({ entry, at }, { log: 'audit.log' });
  }
  return { told, memory: watcher.save() };
}

const [ATTEMPT, GIVE] = ['sys/generate-root-token/attempt', 'sys/generate-root-token/update'];

describe('an alert that is open hides nothing worse', () => {
  it.each([
    { path: GIVE },
    { path: 'sys/storage/raft/snapshot', operation: 'read' },
    { path: 'mpc/data/treasury/envelopes', operation: 'read' },
  ])('$path that works, after somebody was refused', (call) => {
    const { told } = toldOf([
      { ...call, refused: true },
      { ...call, refused: true },
      { ...call, who: 'eve', refused: true },
      { ...call, who: 'eve' },
      { ...call, who: 'eve' },
    ]);
    expect(told.map((one) => one.replace(/:.*?(?=, which|$)/, ''))).toEqual([
      'nobody, which was refused',
      'eve, which was refused',
      'eve',
    ]);
  });

  it('somebody else who does the same', () => {
    const backup = { path: 'sys/storage/raft/snapshot', operation: 'read' };
    const policy = { path: 'sys/policies/acl/ci' };
    const calls = [backup, policy].flatMap((call) => ['bob', 'eve', 'bob'].map((who) => ({ ...call, who })));
    expect(toldOf(calls).told.map((one) => one.slice(0, 3))).toEqual(['bob', 'eve', 'bob', 'eve']);
  });

  it('another root token, after the first was explained', () => {
    const shares = ['ann', 'bob'].map((who) => ({ path: GIVE, who }));
    const one = [{ path: ATTEMPT, who: 'ann' }, ...shares, { path: ATTEMPT, operation: 'delete', who: 'oncall' }];
    const first = toldOf(one);
    expect(first.told).toEqual([`ann: generation of a root token: update ${ATTEMPT}`]);
    // Also after a restart in the middle of it.
    expect(toldOf(shares, first.memory).told).toEqual([]);
    expect(toldOf([...one, { path: ATTEMPT, who: 'eve' }, ...shares]).told).toHaveLength(2);
  });
});
