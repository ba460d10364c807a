import { rethrowUnexpected } from '../../../core/errors.ts';
import { formatCount } from '../../../core/text-layout.ts';
import type { PeerSession } from '../../../vault/cluster/peer.ts';
import { recordAndShowNote } from '../../engine/manual-steps.ts';
import type { CeremonyContext, CeremonyStep } from '../../engine/ceremony-kind.ts';
import { requireActivePeer } from '../../../ceremony-protocol/cluster/active-node.ts';
import { findRecordedChecks } from '../../../record/events.ts';
import { listRootTokens } from '../../root-generation/root-token-inventory.ts';
import { saveRosterInRecordFolder } from '../../engine/save-roster.ts';
import { deleteOneTimeRestorePolicy, fetchRestorePermission, recordRestorePermission } from './restore-permission.ts';
import type { SnapshotRestorePlan } from './snapshot-restore-plan.ts';

const ROOT_TOKENS_CHECK = 'root-tokens';

export const LOST_LEASES_NOTE =
  'Database users and cloud credentials issued after the snapshot still work, but have lost their leases, so Vault never revokes them. Find the users with quorate db doctor ROLE --admin NAME. Passwords that Vault rotated after the snapshot are out of sync.';

interface CleanupOptions {
  readonly title: string;
  /** Reports whether the snapshot's roster may replace the cluster's. Default: true. */
  readonly mayReplaceRoster?: (run: CeremonyContext) => Promise<boolean>;
  /** Returns notes about the restored cluster for the participants. */
  readonly notes: (run: CeremonyContext) => Promise<readonly string[]>;
  /** Tasks that remove state restored with the snapshot. A failure is reported but does not stop the step. */
  readonly cleanUps: readonly ((run: CeremonyContext, session: PeerSession) => Promise<void>)[];
}

/**
 * Saves the snapshot's roster, shows the notes, runs the clean-up tasks, removes a restored permission to restore, and
 * counts the restored root tokens.
 */
export function postRestoreCleanupStep(
  plan: SnapshotRestorePlan,
  { title, notes, cleanUps, mayReplaceRoster }: CleanupOptions,
): CeremonyStep {
  return {
    id: 'remains',
    title,
    who: 'administrator',
    done: (run) => findRecordedChecks(run.events, ROOT_TOKENS_CHECK).length > 0,
    async run(run) {
      const { roster } = await plan.source(run);
      // quorate.yaml may name the roster of a later generation.
      if (roster !== undefined && (await mayReplaceRoster?.(run)) !== false)
        await saveRosterInRecordFolder(run, roster);
      for (const text of await notes(run)) await recordAndShowNote(run, text);
      const leader = await requireActivePeer(run);
      const session = await tryCleanupTask(run, () => run.login(leader));
      if (session === undefined) {
        await recordRestorePermission(run, undefined);
        await recordTokens(run, undefined);
        return;
      }
      try {
        for (const cleanUp of [deleteOneTimeRestorePolicy, ...cleanUps])
          await tryCleanupTask(run, () => cleanUp(run, session));
        await recordRestorePermission(run, await tryCleanupTask(run, () => fetchRestorePermission(run, session)));
        await recordTokens(run, await tryCleanupTask(run, () => listRootTokens(session)));
      } finally {
        session.close();
      }
    },
  };
}

async function recordTokens(
  run: CeremonyContext,
  tokens: Awaited<ReturnType<typeof listRootTokens>> | undefined,
): Promise<void> {
  const count = tokens?.length;
  const finding =
    count === undefined
      ? 'root tokens were not counted: no token with access to them was available'
      : `${formatCount(count, 'root token', 'root tokens')} restored with the snapshot`;
  await run.record({
    event: 'check',
    code: ROOT_TOKENS_CHECK,
    ok: count === 0,
    finding,
    ...(count === 0
      ? {}
      : { mend: 'LIST auth/token/accessors, and revoke any unexpected root token by its accessor.' }),
    facts: {
      count: count ?? null,
      ...Object.fromEntries(
        (tokens ?? []).slice(0, 20).map(({ accessor }, index) => [`accessor ${index + 1}`, accessor]),
      ),
    },
  });
  run.people.say(`  ${finding}`);
  for (const { accessor } of tokens ?? []) run.people.say(`    accessor ${accessor}`);
}

/** Runs `work`, and reports a failure without throwing: the cluster is already restored and unsealed. */
async function tryCleanupTask<T>(run: CeremonyContext, work: () => Promise<T>): Promise<T | undefined> {
  try {
    return await work();
  } catch (error) {
    rethrowUnexpected(error);
    run.people.say(`  ${error.message}`);
    await run.record({ event: 'note', text: `a clean-up task failed: ${error.code}` });
    return undefined;
  }
}
