import { applyCeremonyScriptApiWrites } from '../../plan/apply-vault-api-writes.ts';
import type { PreflightContext, CeremonyStep } from '../../engine/ceremony-kind.ts';
import { requireRaftLeader, withPeerSession, withActivePeerSession } from '../../cluster/active-node.ts';
import { checkCeremonyLock } from '../../cluster/ceremony-lock.ts';
import type { InitScript } from './script.ts';
import type { PreflightFinding } from '../../preflight/findings.ts';

/** Entries that make no sense for a namespace, which comes without a root token: its parent's logins go on to work in it. */
const CLUSTER_ONLY_KEYS = ['root-token', 'ceremony-login'] as const;

export function validateNamespaceInit(script: InitScript): readonly string[] {
  if (script.namespace === undefined) return [];
  return CLUSTER_ONLY_KEYS.filter((entry) => script[entry] !== undefined).map(
    (entry) =>
      `${entry} cannot be combined with namespace: a namespace has no root token, and its parent's tokens work in it`,
  );
}

/** A namespace is made in a cluster that lives, where other ceremonies may run: the lock must be free, as for all of them. */
export async function checkCeremonyLockBeforeNamespaceInit(
  run: PreflightContext,
): Promise<readonly PreflightFinding[]> {
  return withPeerSession(run, await requireRaftLeader(run), async (session) => [await checkCeremonyLock(session)]);
}

/** The writes that reviewers approved, made in the namespace by the administrator's login. */
export function configureNewNamespaceStep(script: InitScript): CeremonyStep {
  const writes = script['first-writes'];
  return {
    id: 'writes',
    title: `apply ${writes.length} reviewed API writes in the namespace, with the administrator's token`,
    who: 'administrator',
    // Each is compared with the server before it is made.
    done: () => false,
    run: (run) => withActivePeerSession(run, (session) => applyCeremonyScriptApiWrites(run, session, writes)),
  };
}
