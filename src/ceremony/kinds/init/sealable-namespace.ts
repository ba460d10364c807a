import { applyCeremonyScriptApiWrites } from '../../plan/apply-vault-api-writes.ts';
import type { PreflightContext, CeremonyStep } from '../../engine/ceremony-kind.ts';
import {
  requireRaftLeader,
  withPeerSession,
  withActivePeerSession,
} from '../../../ceremony-protocol/cluster/active-node.ts';
import { checkCeremonyLock } from '../../cluster/ceremony-lock.ts';
import type { InitScript } from '../../../ceremony-protocol/scripts/init.ts';
import type { PreflightFinding } from '../../preflight/findings.ts';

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
