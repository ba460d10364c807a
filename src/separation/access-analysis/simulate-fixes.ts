import type { ClusterPolicyExport } from '../cluster-policy-export-schema.ts';
import type { WalletTopology } from '../key-share-locations.ts';
import type { ShareSeparationBreach, SuggestedFix, ShareSeparationProof } from './findings.ts';
import { proveShareSeparation, type ShareSeparationProofOptions } from './check-share-separation.ts';

/** Total number of principals that may be re-evaluated across all simulations. This many take a few seconds. */
const MAX_REEVALUATED_PRINCIPALS = 20_000;

/**
 * Returns the proof with a tested fix for each breach, found by rerunning the proof with each candidate applied. If no
 * single change resolves a breach, the first candidate is labelled as only a start.
 * @param onProbe called for the capability queries on policies that a recommended fix changes.
 */
export function simulateRecommendedPolicyFixes(
  proof: ShareSeparationProof,
  topology: WalletTopology,
  exports: readonly ClusterPolicyExport[],
  { onProbe }: ShareSeparationProofOptions = {},
): ShareSeparationProof {
  let budget = MAX_REEVALUATED_PRINCIPALS;
  const size = exports
    .flatMap(({ namespaces, tokens }) => [
      tokens.length,
      ...namespaces.map((one) => one.entities.length + one.roles.length),
    ])
    .reduce((sum, count) => sum + count, 1);
  const tried = new Map<string, ShareSeparationProof>();
  const simulate = (change: SuggestedFix): ShareSeparationProof | undefined => {
    const key = [change.cluster, change.rule ?? '', change.principal ?? ''].join('\n');
    const cached = tried.get(key);
    if (cached !== undefined || budget < size) return cached;
    budget -= size;
    const simulated = proveShareSeparation(topology, exports, { after: change });
    tried.set(key, simulated);
    return simulated;
  };
  const recommended = new Set<SuggestedFix>();
  const breaches = proof.breaches.map((breach): ShareSeparationBreach => {
    const { changes = [], ...rest } = breach;
    const results = changes.map((change) => ({ change, then: simulate(change) }));
    const best = [isBreachResolved, isBreachChanged].flatMap(
      (isFixed) => results.find(({ then }) => then !== undefined && isFixed(breach, then)) ?? [],
    );
    const [bestFix] = best;
    if (bestFix !== undefined) {
      recommended.add(bestFix.change);
      return { ...rest, mend: bestFix.change.text };
    }
    const allSimulated = results.length > 0 && results.every(({ then }) => then !== undefined);
    const text = allSimulated
      ? `no single change fixes this breach; start with this: ${breach.mend}`
      : `${breach.mend} (not tested)`;
    return { ...rest, mend: changes.length === 0 ? breach.mend : text };
  });
  if (onProbe !== undefined) {
    for (const change of recommended) {
      if (change.rule === undefined) continue;
      proveShareSeparation(topology, exports, {
        after: change,
        onProbe: (world, probe) => {
          const { token, identity } = probe.credential;
          if ([...token, ...identity].some((key) => world.changed.has(key))) onProbe(world, probe);
        },
      });
    }
  }
  return { ...proof, breaches };
}

/** Reports whether none of the breach's principals remains in any breach with the same code and wallet. */
function isBreachResolved({ code, wallet, ways }: ShareSeparationBreach, { breaches }: ShareSeparationProof): boolean {
  const names = new Set(ways.map(({ cluster, principal }) => `${cluster} ${principal}`));
  return !breaches.some(
    (one) =>
      one.code === code &&
      one.wallet === wallet &&
      one.ways.some(({ cluster, principal }) => names.has(`${cluster} ${principal}`)),
  );
}

/** Reports whether no breach with the same code and wallet still involves all of this breach's principals. */
function isBreachChanged({ code, wallet, ways }: ShareSeparationBreach, { breaches }: ShareSeparationProof): boolean {
  return !breaches.some((one) => {
    const names = new Set(one.ways.map(({ cluster, principal }) => `${cluster} ${principal}`));
    return (
      one.code === code &&
      one.wallet === wallet &&
      ways.every(({ cluster, principal }) => names.has(`${cluster} ${principal}`))
    );
  });
}
