import type { ClusterPolicyExport } from '../cluster-policy-export-schema.ts';
import type { WalletTopology } from '../key-share-locations.ts';
import type { ShareSeparationBreach, SuggestedFix, ShareSeparationProof } from './findings.ts';
import { proveShareSeparation, type ShareSeparationProofOptions } from './check-share-separation.ts';

/** How many logins may be looked at once more, in all that is tried: with so many, some seconds. */
const MAX_REEVALUATED_PRINCIPALS = 20_000;

/**
 * The proof with a change for each breach that ends it, as far as that was tried: everything is proved again as if it had
 * been made. Where no single one does, the first of those that are needed is named as such.
 * @param onProbe told what was asked of the policies that a change which is advised has changed.
 */
export function simulateBreachFixes(
  proof: ShareSeparationProof,
  topology: WalletTopology,
  exports: readonly ClusterPolicyExport[],
  { onProbe }: ShareSeparationProofOptions = {},
): ShareSeparationProof {
  let left = MAX_REEVALUATED_PRINCIPALS;
  const size = exports
    .flatMap(({ namespaces, tokens }) => [
      tokens.length,
      ...namespaces.map((one) => one.entities.length + one.roles.length),
    ])
    .reduce((sum, count) => sum + count, 1);
  const tried = new Map<string, ShareSeparationProof>();
  const after = (change: SuggestedFix): ShareSeparationProof | undefined => {
    const key = [change.cluster, change.rule ?? '', change.principal ?? ''].join('\n');
    const known = tried.get(key);
    if (known !== undefined || left < size) return known;
    left -= size;
    const made = proveShareSeparation(topology, exports, { after: change });
    tried.set(key, made);
    return made;
  };
  const asked = new Set<SuggestedFix>();
  const breaches = proof.breaches.map((breach): ShareSeparationBreach => {
    const { changes = [], ...rest } = breach;
    const results = changes.map((change) => ({ change, then: after(change) }));
    const best = [isBreachResolved, isBreachChanged].flatMap(
      (ends) => results.find(({ then }) => then !== undefined && ends(breach, then)) ?? [],
    );
    const [found] = best;
    if (found !== undefined) {
      asked.add(found.change);
      return { ...rest, mend: found.change.text };
    }
    const isKnown = results.length > 0 && results.every(({ then }) => then !== undefined);
    const text = isKnown ? `no single change fixes it; start with this: ${breach.mend}` : `${breach.mend} (not tested)`;
    return { ...rest, mend: changes.length === 0 ? breach.mend : text };
  });
  if (onProbe !== undefined) {
    for (const change of asked) {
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

/** Nobody who has a part in the breach has one in any other of its kind. */
function isBreachResolved({ code, wallet, ways }: ShareSeparationBreach, { breaches }: ShareSeparationProof): boolean {
  const names = new Set(ways.map(({ cluster, principal }) => `${cluster} ${principal}`));
  return !breaches.some(
    (one) =>
      one.code === code &&
      one.wallet === wallet &&
      one.ways.some(({ cluster, principal }) => names.has(`${cluster} ${principal}`)),
  );
}

/** Not all who have a part in the breach have one in another of its kind. */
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
