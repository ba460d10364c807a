import type { ShareSeparationBreach } from '../access-analysis/findings.ts';
import type { CustodianIdentityResolver } from './identities.ts';
import type { CustodianQuorum } from './quorums.ts';

/**
 * Finds custodians who serve two nodes of a wallet. Fewer people than both thresholds together could then read both
 * shares. A breach between two seals has no wallet, because it is the same for every wallet behind them.
 */
export function findCustodianOverlaps(
  wallet: string,
  quorums: readonly CustodianQuorum[],
  identities: CustodianIdentityResolver,
): readonly ShareSeparationBreach[] {
  const protects = (seal: CustodianQuorum, node: string): boolean =>
    seal.kind === 'seal' &&
    quorums.some((one) => one.kind === 'seal' && one.source === seal.source && one.node === node);
  return quorums.flatMap((one, index) =>
    quorums.slice(index + 1).flatMap((other) => {
      // A seal that protects both nodes already gives access to both shares; `shared-cluster` reports that.
      if (one.node === other.node || protects(one, other.node) || protects(other, one.node)) return [];
      return describeOverlap(wallet, one, other, identities) ?? [];
    }),
  );
}

function describeOverlap(
  wallet: string,
  one: CustodianQuorum,
  other: CustodianQuorum,
  identities: CustodianIdentityResolver,
): ShareSeparationBreach | undefined {
  const others = new Set(other.holders.map((holder) => identities.identifyHolder(holder)));
  const overlapping = one.holders.filter((holder) => others.has(identities.identifyHolder(holder)));
  if (overlapping.length === 0) return undefined;
  const who = overlapping.map(({ name }) => name).join(', ');
  const needed = one.threshold + other.threshold;
  // A custodian of both counts towards both thresholds, up to the smaller one.
  const sufficient = needed - Math.min(overlapping.length, one.threshold, other.threshold);
  const common = { code: 'custodians-overlap', who, ways: [] } as const;
  const backup = [other, one].find(({ kind }) => kind === 'backup');
  if (backup === undefined) {
    return {
      ...common,
      what: `${sufficient} custodians are enough to unseal both ${one.source} and ${other.source}, instead of ${needed}: ${who} hold${overlapping.length === 1 ? 's' : ''} shares of both`,
      nodes: [],
      mend: `Make sure that no custodian holds key shares of both seals: run quorate rotate-root-key on ${other.source} with different custodians.`,
    };
  }
  const duties = [one, other].map(({ kind, source }) => `the ${kind} of ${source}`).join(' and ');
  return {
    ...common,
    wallet,
    what: `${sufficient} custodians are enough to read the shares of both ${one.node} and ${other.node} of ${wallet}, instead of ${needed}: ${who} ${overlapping.length === 1 ? 'is a custodian' : 'are custodians'} of ${duties}`,
    nodes: [one, other].map(({ node }) => ({ wallet, node })),
    mend: `Replace ${who} in wallets.${wallet}.nodes.${backup.node}.backup.custodians. Then refresh the shares, back them up again, and delete the old backups, which the former custodians can still decrypt.`,
  };
}
