import { describe, expect, it } from 'vitest';
import {
  checkClockSkew,
  checkPeersReachable,
  checkSameVersion,
  checkThresholdPolicy,
} from '../../../src/ceremony/preflight/common-checks.ts';
import type { PeerStatus } from '../../../src/ceremony-protocol/cluster/peer-status.ts';
import { DEFAULT_CEREMONY_POLICY } from '../../../src/cli/connect-cluster.ts';
import { connectPeer } from '../../../src/vault/cluster/connect-peer.ts';
import type { HealthStatus, SealStatus } from '../../../src/vault/cluster/peer.ts';
import type { PreflightFinding } from '../../../src/ceremony/preflight/findings.ts';

const POLICY = DEFAULT_CEREMONY_POLICY;
const NOW = Date.UTC(2026, 10, 1, 12);

const SEAL: SealStatus = {
  flavour: 'openbao',
  version: '2.7.2',
  type: 'shamir',
  initialised: false,
  sealed: true,
  shares: 0,
  threshold: 0,
  progress: 0,
  nonce: '',
  migration: false,
  recoverySeal: false,
  storageType: 'raft',
};

/** A peer whose clock shows so many milliseconds more than the local one; the server tells whole seconds only. */
function survey(name: string, skew: number, seal: Partial<SealStatus> = {}): PeerStatus {
  const health: HealthStatus = {
    status: 501,
    initialised: false,
    sealed: true,
    standby: false,
    serverTime: Math.floor((NOW + skew) / 1000) * 1000,
    localTime: NOW,
  };
  return { peer: peer(name), state: 'uninitialised', seal: { ...SEAL, ...seal }, health };
}

function peer(name: string): PeerStatus['peer'] {
  return connectPeer({ name, address: 'https://127.0.0.1:1' });
}

function failed(findings: readonly PreflightFinding[]): readonly string[] {
  return findings.filter(({ severity }) => severity === 'error').map(({ code, message }) => `${code}: ${message}`);
}

describe('clocks', () => {
  it.each([0, 400, 999, 4_999, -400, -999, -4_000, -4_999])('agree at %i ms', (skew) => {
    const findings = checkClockSkew([survey('one', skew), survey('two', 0)], POLICY);
    expect(findings).toMatchObject([{ code: 'clock', severity: 'ok' }]);
  });

  it.each([
    [6_000, 'ahead of'],
    [3_600_000, 'ahead of'],
    [-7_000, 'behind'],
    [-3_600_000, 'behind'],
  ])('at %i ms are a finding that names the peer and the side', (skew, side) => {
    const [finding, ...rest] = failed(checkClockSkew([survey('one', 0), survey('two', skew)], POLICY));
    expect(rest).toEqual([]);
    expect(finding).toMatch(/^clock: .*two/);
    expect(finding).toContain(side);
  });

  it('of peers that say nothing are no finding at all', () => {
    const silent: PeerStatus = { peer: peer('one'), state: 'unreachable' };
    expect(checkClockSkew([silent], POLICY)).toEqual([]);
  });
});

describe('versions', () => {
  it('that differ are a finding, and so are flavours', () => {
    expect(failed(checkSameVersion([survey('one', 0), survey('two', 0)]))).toEqual([]);
    expect(failed(checkSameVersion([survey('one', 0), survey('two', 0, { version: '2.7.1' })]))).toHaveLength(1);
    expect(failed(checkSameVersion([survey('one', 0), survey('two', 0, { flavour: 'vault' })]))).toHaveLength(1);
  });

  it('are not vouched for on an unreachable peer, nor is its clock', () => {
    const statuses: PeerStatus[] = [survey('one', 0), { peer: peer('two'), state: 'unreachable' }];
    const findings = [...checkSameVersion(statuses), ...checkClockSkew(statuses, POLICY)];
    expect(findings.map(({ message }) => message.includes('the responding peers'))).toEqual([true, true]);
  });
});

describe('peers that do not answer', () => {
  const mute = (name: string, code: 'server-identity' | 'server-unreachable'): PeerStatus => ({
    peer: peer(name),
    state: 'unreachable',
    fault: { code, message: `${name} is away` },
  });

  it('are a finding each, with what the connection said', () => {
    const [one, three] = [mute('one', 'server-unreachable'), mute('three', 'server-unreachable')];
    const findings = failed(checkPeersReachable([one, survey('two', 0), three]));
    expect(findings).toHaveLength(2);
    expect(findings[1]).toContain('three is away');
    expect(failed(checkPeersReachable([survey('two', 0)]))).toEqual([]);
  });

  it('are told apart: not one of them proved is its own error', () => {
    const errors = (...surveys: PeerStatus[]): unknown[] => checkPeersReachable(surveys).map(({ error }) => error);
    expect(errors(mute('one', 'server-identity'), mute('two', 'server-identity'))).toEqual([
      'server-identity',
      'server-identity',
    ]);
    expect(errors(mute('one', 'server-identity'), mute('two', 'server-unreachable'))).toEqual([undefined, undefined]);
    expect(errors(mute('one', 'server-identity'), survey('two', 0))).toEqual([undefined]);
  });
});

describe('the policy', () => {
  it('sets the smallest threshold', () => {
    expect(failed(checkThresholdPolicy(1, 1, POLICY))).toHaveLength(1);
    expect(failed(checkThresholdPolicy(3, 2, POLICY))).toEqual([]);
    expect(failed(checkThresholdPolicy(1, 1, { ...POLICY, 'smallest-threshold': 1 }))).toEqual([]);
  });
});
