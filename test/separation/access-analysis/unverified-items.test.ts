import { describe, expect, it } from 'vitest';
import { checkPolicyExportAges } from '../../../src/separation/access-analysis/policy-export-completeness.ts';
import { proveShareSeparation } from '../../../src/separation/access-analysis/check-share-separation.ts';
import type { WalletTopology } from '../../../src/separation/key-share-locations.ts';
import { euAndUs, goldOn } from '../synthetic-cluster.ts';

/** asmith reads one share, and alice.smith the other. */
function proved(more: Partial<WalletTopology>) {
  const [eu, us] = euAndUs();
  eu.person('asmith', ['reader']);
  us.person('Alice.Smith@example.com', ['reader']);
  const custodians = ['eu', 'us'].map((cluster) => ({ cluster, namespace: '', threshold: 3, holders: [] }));
  return proveShareSeparation({ wallets: [goldOn([eu, us])], custodians, ...more }, [eu.export, us.export]);
}

describe('a person with several names', () => {
  it('cannot be known, so that all who could be one are named', () => {
    const { breaches, notes } = proved({});
    expect(breaches).toEqual([]);
    expect(notes).toEqual([
      expect.objectContaining({ code: 'names-differ', what: expect.stringMatching(/asmith.*Alice\.Smith/) as string }),
      expect.objectContaining({ code: 'no-spare' }),
    ]);
  });

  it('is found once quorate.yaml has the names', () => {
    const { breaches, notes } = proved({ people: [['alice.smith@example.com', 'asmith']] });
    expect(breaches.map(({ code }) => code)).toContain('read-threshold');
    expect(notes.map(({ code }) => code)).not.toContain('names-differ');
  });
});

it('an export of another cluster than quorate.yaml names proves nothing', () => {
  expect(proved({ clusterIds: { eu: euAndUs()[0].export.clusterId } }).doubts).toEqual([]);
  const { doubts } = proved({ clusterIds: { eu: 'id-other' } });
  expect(doubts).toMatchObject([{ code: 'cluster-mismatch', cluster: 'eu' }]);
});

describe('the age of exports', () => {
  const now = Date.UTC(2027, 0, 12, 12);
  const aged = (hours: number, oldest?: number) => {
    const { doubts, notes } = checkPolicyExportAges(
      [{ cluster: 'eu', to: new Date(now - hours * 3_600_000).toISOString() }],
      now,
      oldest,
    );
    return [doubts.length, notes.length];
  };

  it('is mentioned from a day on, and is a doubt where somebody wants new ones', () => {
    expect([aged(1), aged(25)]).toEqual([
      [0, 0],
      [0, 1],
    ]);
    expect([aged(1, 7200), aged(3, 7200)]).toEqual([
      [0, 0],
      [1, 0],
    ]);
  });

  it('is wrong where they come from the future', () => {
    expect([aged(-1), aged(-1, 7200)]).toEqual([
      [0, 1],
      [1, 0],
    ]);
  });
});
