import { describe, expect, it } from 'vitest';
import {
  computeClockSkewMs,
  describePeerState,
  isLeaderless,
  type PeerStatus,
} from '../../../src/ceremony-protocol/cluster/peer-status.ts';
import { omitUndefined } from '../../../src/core/omit-undefined.ts';
import type { HealthStatus, Peer, SealStatus } from '../../../src/vault/cluster/peer.ts';

const health = (serverTime: number, localTime: number): HealthStatus => ({
  status: 200,
  initialised: true,
  sealed: false,
  standby: false,
  serverTime,
  localTime,
});

describe('computeClockSkewMs', () => {
  it.each([
    ['the same second', 5000, 5000, 0],
    ['what the server cut off', 5000, 5999, 0],
    ['behind', 5000, 7999, -2000],
    ['ahead', 9000, 5000, 4000],
    ['a local time between two milliseconds', 5000, 7999.5, -2001],
    ['half a millisecond ahead', 5000, 4999.5, 0],
  ])('%s', (_what, server, local, skew) => {
    const found = computeClockSkewMs(health(server, local));
    expect(found).toBe(skew);
    expect(Number.isInteger(found)).toBe(true);
  });
});

describe('describePeerState', () => {
  const peer = { name: 'vault-1' } as Peer;
  it('says how far a sealed peer is', () => {
    const seal = { progress: 1, threshold: 3 } as SealStatus;
    expect(describePeerState({ peer, state: 'sealed', seal })).toBe('sealed 1/3');
  });
  it('says why a peer gave no answer', () => {
    const fault = { code: 'server-timeout', message: 'vault-1 did not answer in time' } as const;
    expect(describePeerState({ peer, state: 'unreachable', fault })).toBe('vault-1 did not answer in time');
    expect(describePeerState({ peer, state: 'active' })).toBe('active');
  });
});

describe('a cluster', () => {
  const peer = { name: 'vault-1' } as Peer;
  const standby = (leaderAddress?: string): PeerStatus => {
    const leader = { haEnabled: true, isSelf: false, ...omitUndefined({ leaderAddress }) };
    return { peer, state: 'standby', leader };
  };
  it('has no leader where no unsealed peer knows of one', () => {
    expect(isLeaderless([standby(), standby('')])).toBe(true);
    expect(isLeaderless([standby(), { peer, state: 'unreachable' }])).toBe(true);
  });
  it('has one that is not among the peers which were asked', () => {
    expect(isLeaderless([standby('https://vault-2.example:8200')])).toBe(false);
    expect(isLeaderless([standby(), { peer, state: 'active' }])).toBe(false);
    expect(isLeaderless([{ peer, state: 'sealed' }])).toBe(false);
  });
});
