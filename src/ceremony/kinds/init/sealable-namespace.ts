import { applyCeremonyScriptApiWrites } from '../../plan/apply-vault-api-writes.ts';
import type { PreflightContext, CeremonyStep } from '../../engine/ceremony-kind.ts';
import { requireRaftLeader, withPeerSession, withActivePeerSession } from '../../cluster/active-node.ts';
import { checkCeremonyLock } from '../../cluster/ceremony-lock.ts';
import type { InitScript } from './script.ts';
import type { PreflightFinding } from '../../preflight/findings.ts';

/** Script keys that do not apply to a namespace: it has no root token, and its parent's tokens are valid in it. */
const CLUSTER_ONLY_KEYS = ['root-token', 'ceremony-login'] as const;

export function validateNamespaceInit(script: InitScript): readonly string[] {
  if (script.namespace === undefined) return [];
  return CLUSTER_ONLY_KEYS.filter((entry) => script[entry] !== undefined).map(
    (entry) =>
      `${entry} cannot be combined with namespace: a namespace has no root token, and is managed with its parent's tokens`,
  );
}

/** Checks that the ceremony lock is free: a namespace is created in a live cluster, where other ceremonies may run. */
export async function checkCeremonyLockBeforeNamespaceInit(
  run: PreflightContext,
): Promise<readonly PreflightFinding[]> {
  return withPeerSession(run, await requireRaftLeader(run), async (session) => [await checkCeremonyLock(session)]);
}

/** Applies the reviewed writes in the namespace, with the administrator's token. */
export function configureNewNamespaceStep(script: InitScript): CeremonyStep {
  const writes = script['first-writes'];
  return {
    id: 'writes',
    title: `apply ${writes.length} reviewed API writes in the namespace, with the administrator's token`,
    who: 'administrator',
    // Safe to repeat: each write is first compared with the server.
    done: () => false,
    run: (run) => withActivePeerSession(run, (session) => applyCeremonyScriptApiWrites(run, session, writes)),
  };
}
