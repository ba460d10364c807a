import { applyWrites } from '../../first-writes.ts';
import type { PreflightRun, Step } from '../../kind.ts';
import { leadingServer, withLogin, withActive } from '../../leadership.ts';
import { lockFinding } from '../../lock.ts';
import type { InitScript } from './script.ts';
import type { Finding } from '../../findings.ts';

/** Entries that make no sense for a namespace, which comes without a root token: its parent's logins go on to work in it. */
const OF_CLUSTERS = ['root-token', 'ceremony-login'] as const;

export function namespaceFaults(script: InitScript): readonly string[] {
  if (script.namespace === undefined) return [];
  return OF_CLUSTERS.filter((entry) => script[entry] !== undefined).map(
    (entry) =>
      `${entry} cannot be combined with namespace: a namespace has no root token, and its parent's tokens work in it`,
  );
}

/** A namespace is made in a cluster that lives, where other ceremonies may run: the lock must be free, as for all of them. */
export async function namespaceLock(run: PreflightRun): Promise<readonly Finding[]> {
  return withLogin(run, await leadingServer(run), async (session) => [await lockFinding(session)]);
}

/** The writes that reviewers approved, made in the namespace by the administrator's login. */
export function innerWritesStep(script: InitScript): Step {
  const writes = script['first-writes'];
  return {
    id: 'writes',
    title: `apply ${writes.length} reviewed writes in the namespace, with the administrator's token`,
    who: 'administrator',
    // Each is compared with the server before it is made.
    done: () => false,
    run: (run) => withActive(run, (session) => applyWrites(run, session, writes)),
  };
}
