import { describe, expect, it } from 'vitest';
import { QuorateError } from '../../src/core/errors.ts';
import type { AuditEntry } from '../../src/vault/audit/entry.ts';
import type { Peer } from '../../src/vault/cluster/peer.ts';
import { SpikeRule } from '../../src/watch/baseline/spikes.ts';
import { AuditLogCanary } from '../../src/watch/audit-log-canary.ts';
import { createAlertExceptionMatcher } from '../../src/watch/alert-exceptions.ts';
import { ExpiringApiKeyRule } from '../../src/watch/expiring-api-keys.ts';
import { createLostLogLinesFinding, createMissingLogFinding } from '../../src/watch/missing-log-alerts.ts';
import type { WatchRule } from '../../src/watch/rule.ts';
import { createNewNetworkRule } from '../../src/watch/rules/login-from-new-network.ts';
import { createSealStatusMonitor } from '../../src/watch/seal-status-monitor.ts';
import { AuditLogWatcher } from '../../src/watch/watcher.ts';

const NOW = Date.UTC(2026, 11, 24, 12);
const { signal } = new AbortController();

type Scenario = (watcher: AuditLogWatcher) => void | Promise<void>;

function entry(request: Partial<AuditEntry['request']>, more: Partial<AuditEntry> = {}): AuditEntry {
  const time = new Date(NOW).toISOString();
  const fields = { operation: 'read', path: 'a', ...request };
  return { type: 'response', time, auth: { display_name: 'ada' }, request: fields, ...more };
}

function evaluate(watcher: AuditLogWatcher, rule: WatchRule, entries: readonly AuditEntry[]): void {
  for (const one of entries) rule.see(one, NOW, watcher.report, { log: 'audit.log' });
}

const spike =
  (request: Partial<AuditEntry['request']>, more?: Partial<AuditEntry>): Scenario =>
  (watcher) => {
    const entries = Array.from({ length: 600 }, (_, index) => entry({ id: index.toString(), ...request }, more));
    evaluate(watcher, new SpikeRule(), entries);
  };

const SCENARIOS: readonly (readonly [rule: string, released: string, scenario: Scenario])[] = [
  [
    'spike',
    'credentials made within ten minutes: up to 200 are normal. It is new here',
    spike({ mount_type: 'database', path: 'database/creds/app' }),
  ],
  ['spike', 'refused calls within ten minutes: up to 500 are normal', spike({}, { error: 'permission denied' })],
  [
    'spike',
    'what was learnt of normal use is damaged, and is learnt anew',
    (watcher) => {
      const spikes = new SpikeRule();
      spikes.restore({});
      evaluate(watcher, spikes, [entry({})]);
    },
  ],
  [
    'new-network',
    'a login from 10.0.2.0/24, where it never came from',
    (watcher) => {
      const logins = ['10.0.1.1', '10.0.2.1'].map((from) =>
        entry({ operation: 'update', path: 'auth/approle/login', remote_address: from }),
      );
      evaluate(watcher, createNewNetworkRule(), logins);
    },
  ],
  [
    'audit-gap',
    'lines of audit.log are gone that were not read yet',
    (watcher) => {
      watcher.report(createLostLogLinesFinding('audit.log', NOW));
    },
  ],
  [
    'audit-log-missing',
    'audit.log was deleted; the server may write on into it',
    (watcher) => {
      watcher.report(createMissingLogFinding('audit.log', 'deleted', NOW));
    },
  ],
  [
    'expiring-key',
    'no API key is seen: refused',
    (watcher) =>
      new ExpiringApiKeyRule(() => Promise.reject(new QuorateError('denied', 'refused'))).beside(watcher, NOW),
  ],
  [
    'audit-silent',
    'a request to vault-1 is in no log that is followed',
    async (watcher) => {
      const session = { request: () => Promise.resolve({ status: 403 }), close: () => undefined };
      const peer = { name: 'vault-1', session: () => session } as unknown as Peer;
      const canary = new AuditLogCanary([peer], signal, () => undefined);
      canary.restore(['vault-1']);
      for (const later of [0, 30_000]) await canary.beside(watcher, Date.now() + later);
    },
  ],
  [
    'no-leader',
    'no server leads',
    async (watcher) => {
      const standby = {
        name: 'vault-1',
        sealStatus: () => Promise.resolve({ initialised: true, sealed: false, type: 'shamir', nonce: '' }),
        health: () => Promise.resolve({}),
        leader: () => Promise.resolve({ haEnabled: true, isSelf: false }),
      } as unknown as Peer;
      const check = createSealStatusMonitor([standby], signal, { meet: () => undefined });
      for (const later of [0, 30_000]) await check(watcher, NOW + later);
    },
  ],
];

describe.each(SCENARIOS)('the %s alert that was released as "%s"', (rule, released, scenario) => {
  async function watchWithException(about: string): Promise<AuditLogWatcher> {
    const isExpected = createAlertExceptionMatcher([{ rules: [rule], about, reason: 'known', until: '2999-01-01' }]);
    const watcher = new AuditLogWatcher({ rules: {}, isExpected, tell: () => undefined });
    await scenario(watcher);
    return watcher;
  }

  it('is covered by an exception with the released text', async () => {
    expect((await watchWithException(released)).open).toEqual([]);
  });

  it('is covered by an exception with the current text', async () => {
    const { open } = await watchWithException('another text');
    expect(open.map(({ finding }) => finding.rule)).toEqual([rule]);
    expect((await watchWithException(open[0]!.finding.what)).open).toEqual([]);
  });

  it('is saved without the released text', async () => {
    const { alerts } = (await watchWithException('another text')).save();
    expect(alerts).toHaveLength(1);
    expect(JSON.stringify(alerts)).not.toContain(released);
  });
});
