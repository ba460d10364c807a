import { describe, expect, it } from 'vitest';
import { omitUndefined } from '../../../src/core/omit-undefined.ts';
import type { PeerProbeResult } from '../../../src/ceremony/adopt-existing-cluster/probe-peer.ts';
import {
  createPeerAddressGuesser,
  locatePeers,
  type PeerEndpoint,
} from '../../../src/ceremony/adopt-existing-cluster/locate-peers.ts';
import type { ClusterMember } from '../../../src/ceremony/adopt-existing-cluster/cluster-members.ts';
import { codeOf } from '../../support/errors.ts';

const node = (name: string, address?: string, leads = false): ClusterMember => ({
  name,
  clusterAddress: `${name}.internal:8201`,
  leads,
  ...omitUndefined({ address }),
});

const here = (more: Partial<Extract<PeerProbeResult, { usable: true }>> = {}): PeerProbeResult => ({
  usable: true,
  sealed: false,
  leads: false,
  ...more,
});

/** Asks nobody: what is not in `answers` cannot be reached. */
const asking =
  (answers: Readonly<Record<string, PeerProbeResult>>) =>
  (place: PeerEndpoint): Promise<PeerProbeResult & { readonly place: PeerEndpoint }> =>
    Promise.resolve({ ...(answers[place.address] ?? { usable: false, wrongName: false, why: 'no answer' }), place });

const NODES = [node('a', 'https://a', true), node('b', 'https://b'), node('c', 'https://c')];
const ALL = { 'https://a': here({ leads: true }), 'https://b': here(), 'https://c': here() };
const at = (...addresses: string[]): PeerEndpoint[] => addresses.map((address) => ({ address }));
const pairs = (found: readonly { readonly name: string; readonly address: string }[]): string[] =>
  found.map(({ name, address }) => `${name} ${address}`);

describe('finding the peers', () => {
  it('takes what they advertise, not the load balancer behind which the cluster was found', async () => {
    const lb = { 'https://lb': here({ leads: true }) };
    const { found, lost } = await locatePeers(NODES, { given: [], seed: at('https://lb') }, asking({ ...ALL, ...lb }));
    expect(pairs(found)).toEqual(['a https://a', 'b https://b', 'c https://c']);
    expect(lost).toEqual([]);
  });

  it('takes the addresses that people give, where servers say who they are, or by their number', async () => {
    const named = { 'https://1': here({ clusterAddress: 'c.internal:8201' }), 'https://2': here({ leads: true }) };
    const given = at('https://1', 'https://2', 'https://3');
    const { found } = await locatePeers(NODES, { given, seed: [] }, asking({ ...ALL, ...named, 'https://3': here() }));
    expect(pairs(found)).toEqual(['a https://2', 'b https://3', 'c https://1']);
  });

  it('names who cannot be asked, and why', async () => {
    const shared = [node('a', 'https://lb', true), node('b', 'https://lb'), node('c')];
    const { found, lost } = await locatePeers(shared, { given: [], seed: at('https://lb') }, asking({}));
    expect(found).toEqual([]);
    expect(lost.map(({ node: { name }, why }) => `${name}: ${why}`)).toEqual([
      'a: the peer advertises https://lb, which other peers also advertise',
      'b: the peer advertises https://lb, which other peers also advertise',
      'c: the peer is sealed or down, and advertises no API address',
    ]);
  });

  it('tells one server at two addresses by its certificate, and does not guess where all have the same', async () => {
    const known = at('https://x');
    const own = {
      'https://a': here({ leads: true, certificate: '1' }),
      'https://b': here({ certificate: '2' }),
      'https://c': here({ certificate: '3' }),
      'https://x': here({ certificate: '3' }),
    };
    const { found } = await locatePeers(NODES, { given: known, seed: [] }, asking(own));
    expect(pairs(found)).toEqual(['a https://a', 'b https://b', 'c https://x']);
    const same = Object.fromEntries(Object.entries(own).map(([key, one]) => [key, { ...one, certificate: '1' }]));
    expect(await codeOf(locatePeers(NODES, { given: known, seed: [] }, asking(same)))).toBe('preflight-failed');
  });

  it('proposes where a sealed peer listens', () => {
    const nodes = [{ ...node('a', 'https://a.internal:8200'), clusterAddress: 'a.internal:8201' }, node('b')];
    expect(createPeerAddressGuesser(nodes)(node('b'))).toBe('https://b.internal:8200');
    expect(createPeerAddressGuesser([node('b')])(node('b'))).toBeUndefined();
  });
});
