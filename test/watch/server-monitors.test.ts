import { describe, expect, it } from 'vitest';
import type { Peer } from '../../src/vault/cluster/peer.ts';
import { AuditLogCanary } from '../../src/watch/audit-log-canary.ts';
import type { Alert } from '../../src/watch/finding.ts';
import { createSealStatusMonitor } from '../../src/watch/seal-status-monitor.ts';
import { AuditLogWatcher } from '../../src/watch/watcher.ts';

const { signal } = new AbortController();

function listener(): { readonly watcher: AuditLogWatcher; readonly told: string[] } {
  const told: string[] = [];
  const tell = ({ state, finding }: Alert): void => {
    told.push(`${state} ${finding.rule}`);
  };
  return { watcher: new AuditLogWatcher({ rules: {}, tell }), told };
}

describe('an unseal that no ceremony explains', () => {
  const START = Date.UTC(2026, 11, 24, 12);

  /** What is told where a ceremony gave its last share in one second, and the server was sealed in others. */
  async function told(share: number, isSealed: (second: number) => boolean): Promise<string[]> {
    let second = 0;
    const peer = {
      name: 'vault-1',
      sealStatus: () => Promise.resolve({ initialised: true, sealed: isSealed(second), type: 'shamir', nonce: '' }),
      health: () => Promise.resolve({}),
      leader: () => Promise.resolve({ isSelf: true }),
    } as unknown as Peer;
    const ceremonies = {
      knows: () => Promise.resolve(false),
      lastUnseal: () => Promise.resolve(second < share ? 0 : START + share * 1000),
    };
    const heard = listener();
    const ask = createSealStatusMonitor([peer], signal, { meet: () => undefined }, ceremonies);
    for (; second <= 100; second += 5) await ask(heard.watcher, START + second * 1000);
    return heard.told;
  }

  it('is told, also soon after a ceremony whose restart nobody saw', async () => {
    expect(await told(22, (second) => second >= 50 && second < 60)).toEqual([
      'opened sealed',
      'resolved sealed',
      'opened unsealed',
    ]);
  });

  it('is none where a ceremony gave the shares, be its clock some seconds behind', async () => {
    const isSealed = (second: number): boolean => second >= 50 && second < 60;
    for (const share of [57, 48]) expect(await told(share, isSealed)).toEqual(['opened sealed', 'resolved sealed']);
  });
});

describe('a request that is in no log', () => {
  it.each([
    { status: 403, told: ['opened audit-silent'] },
    // A sealed server answers, and logs nothing.
    { status: 503, told: [] },
  ])('that was answered with $status', async ({ status, told }) => {
    const session = { request: () => Promise.resolve({ status }), close: () => undefined };
    const canary = new AuditLogCanary(
      [{ name: 'vault-1', session: () => session } as unknown as Peer],
      signal,
      () => undefined,
    );
    canary.restore(['vault-1']);
    const heard = listener();
    for (const later of [0, 30_000]) await canary.beside(heard.watcher, Date.now() + later);
    expect(heard.told).toEqual(told);
  });
});
