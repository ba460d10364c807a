import { rethrowUnexpected, QuorateError } from '../../../core/errors.ts';
import type { CeremonyContext } from '../../engine/ceremony-kind.ts';
import { isPeerUnsealed, fetchClusterStatus } from '../../../ceremony-protocol/cluster/peer-status.ts';
import type { UnsealFailure } from '../../unseal/peer-unseal-state.ts';

/** Unseals the sealed peers of one cluster or namespace. */
type UnsealFunction = (run: CeremonyContext) => Promise<readonly UnsealFailure[]>;

/** Sorts parents first: a namespace inside a sealed one can be neither seen nor unsealed. */
function parentsFirst(namespaces: readonly string[]): readonly string[] {
  const depth = (path: string): number => path.split('/').length;
  return namespaces.toSorted((one, other) => depth(one) - depth(other));
}

/**
 * Unseals the namespaces of an unsealed cluster in turn, each with its own custodians. A failure in one namespace does
 * not stop the others.
 * @returns the namespaces that are not fully unsealed, each with the reason.
 */
export async function unsealNamespaces(
  run: CeremonyContext,
  namespaces: readonly string[],
  unseal: UnsealFunction,
): Promise<readonly UnsealFailure[]> {
  const failures: UnsealFailure[] = [];
  for (const namespace of parentsFirst(namespaces)) {
    try {
      const namespaceRun = await enterNamespace(run, namespace);
      if (await isUnsealed(namespaceRun)) {
        await run.record({ event: 'note', text: `the namespace ${namespace} is unsealed` });
        continue;
      }
      run.people.say(`namespace ${namespace}`);
      await run.record({ event: 'note', text: `unsealing the namespace ${namespace}` });
      const peerFailures = await unseal(namespaceRun);
      failures.push(
        ...peerFailures.map(({ peer, why }) => ({
          peer: namespace,
          why: peer === namespace ? why : `${peer}: ${why}`,
        })),
      );
    } catch (error) {
      rethrowUnexpected(error);
      run.people.say(`${namespace}: ${error.message}`);
      failures.push({ peer: namespace, why: error.message });
    }
  }
  return failures;
}

export async function areNamespacesUnsealed(run: CeremonyContext, namespaces: readonly string[]): Promise<boolean> {
  for (const namespace of namespaces) if (!(await isUnsealed(await enterNamespace(run, namespace)))) return false;
  return true;
}

async function isUnsealed(run: CeremonyContext): Promise<boolean> {
  return (await fetchClusterStatus(run)).every(isPeerUnsealed);
}

async function enterNamespace(run: CeremonyContext, namespace: string): Promise<CeremonyContext> {
  if (run.enter === undefined) throw new QuorateError('bug', 'this ceremony cannot unseal namespaces');
  const { roster: _, ...rest } = run;
  const scope = await run.enter(namespace);
  // If the namespace has no roster, do not prompt with the names of the cluster's custodians.
  const holders = scope.roster?.shares.map(({ holder }) => holder) ?? [];
  const nextShare: CeremonyContext['people']['nextShare'] = (request) => run.people.nextShare({ holders, ...request });
  return {
    ...rest,
    ...scope,
    people: { ...run.people, nextShare },
    get events() {
      return run.events;
    },
  };
}
