import type { PolicyEvaluator } from '../policy-evaluator.ts';
import type { Principal } from '../principals.ts';
import type { SimulatedVaultToken } from '../cluster-model.ts';

/**
 * Indexes one cluster's principals by name and entity, because a person can remove a deny from one login with another.
 * @returns a function that lists the credentials of a principal's other logins that can edit policies, identities or roles.
 */
export function indexWhoCanEditPolicies(
  principals: readonly Principal[],
  evaluator: PolicyEvaluator,
): (principal: Principal) => readonly SimulatedVaultToken[] {
  const listNames = ({ whom, credentials }: Principal): readonly string[] => [
    ...(whom.names ?? []),
    ...credentials.flatMap(({ entity }) => entity?.entity.id ?? []),
  ];
  const editors = principals.flatMap((principal) =>
    principal.credentials
      .filter((credential) => evaluator.isEditor(credential))
      .flatMap((credential) => listNames(principal).map((name) => ({ name, principal, credential }))),
  );
  const byName = Map.groupBy(editors, ({ name }) => name);
  return (principal) => {
    const others = listNames(principal)
      .flatMap((name) => byName.get(name) ?? [])
      .filter((editor) => editor.principal !== principal);
    return [...new Map(others.map(({ credential }) => [evaluator.keyOf(credential), credential])).values()];
  };
}
