import { assertFault } from '../../../core/errors.ts';
import { counted } from '../../../core/layout.ts';
import type { Session } from '../../../vault/peer.ts';
import { note } from '../../acts.ts';
import type { Run, Step } from '../../kind.ts';
import { activePeer } from '../../leadership.ts';
import { checksOf } from '../../record/events.ts';
import { rootTokens } from '../../root-generation/tokens.ts';
import { keepRoster } from '../../roster/keep.ts';
import type { RestorePlan } from './plan.ts';

const REMAINS = 'root-tokens';

interface Remains {
  readonly title: string;
  /** Whether the source's roster may replace the cluster's. Default: it may. */
  readonly mayReplaceRoster?: (run: Run) => Promise<boolean>;
  /** What people must know about the restored cluster. */
  readonly notes: (run: Run) => Promise<readonly string[]>;
  /** Each removes something that came back with the snapshot. A failure is reported, and stops nothing. */
  readonly cleanUps: readonly ((run: Run, session: Session) => Promise<void>)[];
}

/** What came back with the snapshot and should not have, and what did not come back. */
export function remainsStep(plan: RestorePlan, { title, notes, cleanUps, mayReplaceRoster }: Remains): Step {
  return {
    id: 'remains',
    title,
    who: 'administrator',
    done: (run) => checksOf(run.events, REMAINS).length > 0,
    async run(run) {
      const { roster } = await plan.source(run);
      // quorate.yaml may name the roster of later shares.
      if (roster !== undefined && (await mayReplaceRoster?.(run)) !== false) await keepRoster(run, roster);
      for (const text of await notes(run)) await note(run, text);
      const leader = await activePeer(run);
      const session = await attempt(run, () => run.login(leader));
      if (session === undefined) {
        await recordTokens(run, undefined);
        return;
      }
      try {
        for (const cleanUp of cleanUps) await attempt(run, () => cleanUp(run, session));
        await recordTokens(run, await attempt(run, () => rootTokens(session)));
      } finally {
        session.close();
      }
    },
  };
}

async function recordTokens(run: Run, tokens: Awaited<ReturnType<typeof rootTokens>> | undefined): Promise<void> {
  const count = tokens?.length;
  const finding =
    count === undefined
      ? 'root tokens were not counted: no token with access to them was available'
      : `${counted(count, 'root token', 'root tokens')} restored with the snapshot`;
  await run.record({
    event: 'check',
    code: REMAINS,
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

/** The cluster is open again: what this login may not do is said, and stops nothing. */
async function attempt<T>(run: Run, work: () => Promise<T>): Promise<T | undefined> {
  try {
    return await work();
  } catch (error) {
    assertFault(error);
    run.people.say(`  ${error.message}`);
    await run.record({ event: 'note', text: `a clean-up task failed: ${error.code}` });
    return undefined;
  }
}
