import { QuorateError } from '../../core/errors.ts';
import type { CeremonyKind, CeremonyContext, CeremonyStep } from '../engine/ceremony-kind.ts';
import { withActiveNodeChangeDetection } from '../../ceremony-protocol/cluster/active-node.ts';
import { withLockReleaseOnError, releaseLockStep } from '../cluster/ceremony-lock-steps.ts';
import { runShareDrill } from '../rotation/test-shares-with-trial-rekey.ts';
import { RotationOperation, type KeyRotationKind } from '../../ceremony-protocol/operations/rotation-api.ts';
import { detectKeyRotationKind, runRotationPreflight } from '../rotation/preflight.ts';
import { getCurrentShareSet } from '../quorum/share-set.ts';
import { findRecordedChecks } from '../../record/events.ts';
import { createRotationLockStep } from '../rotation/rotation-step-list.ts';
import { saveRosterInRecordFolder } from '../engine/save-roster.ts';
import { markSharesVerified } from '../../ceremony-protocol/roster/roster.ts';
import { fetchClusterStatus } from '../../ceremony-protocol/cluster/peer-status.ts';
import { apiCall } from '../../vault/api/node-vault-commands.ts';
import { getResponseData } from '../../vault/responses/parse.ts';
import { wrapLines } from '../../core/text-layout.ts';
import { type DrillScript, DRILL_FORMAT } from '../../ceremony-protocol/scripts/drill.ts';

/** Verifies that the shares of the custodians present are valid, without changing the cluster's keys. */
export const drillCeremony: CeremonyKind<DrillScript> = {
  ...DRILL_FORMAT,
  preflight: (_script, run) => runRotationPreflight(run, { takesEffect: false }),
  remoteNeeds: (_script, seal) => ({
    usesRoster: true,
    runsDrill: true,
    operation: seal?.recoverySeal === true ? 'rotate-recovery-key' : 'rotate-root-key',
  }),
  steps: () => [
    ...[createRotationLockStep(), drillStep(), rosterStep()].map((step) => withLockReleaseOnError(step)),
    releaseLockStep,
  ],
};

const DRILL_CHECK = 'drill';

function readVerifiedCustodians(run: CeremonyContext): readonly string[] | undefined {
  const check = findRecordedChecks(run.events, DRILL_CHECK).findLast(({ ok }) => ok);
  if (check === undefined) return undefined;
  return String(check.facts?.['givers'] ?? '')
    .split(', ')
    .filter((name) => name !== '');
}

function drillStep(): CeremonyStep {
  return {
    id: 'drill',
    title: 'custodians submit their shares; the servers verify and then discard them',
    who: 'custodians',
    done: (run) => readVerifiedCustodians(run) !== undefined,
    async run(run) {
      const purpose = detectKeyRotationKind(await fetchClusterStatus(run));
      const before = await describeKeyState(run, purpose);
      const { givers } = await runShareDrill(run, purpose, getCurrentShareSet(run, 'the shares'));
      const after = await describeKeyState(run, purpose);
      if (before !== after) {
        throw new QuorateError(
          'server-response',
          "the cluster's share counts, rotation status or keyring term changed during the drill",
          {
            hint: `Before: ${before}. After: ${after}. Check which other operation ran at the same time.`,
          },
        );
      }
      // No custodian is identified if every remote custodian's response or receipt was lost.
      const names = givers.join(', ') || 'unidentified custodians';
      await run.record({
        event: 'check',
        code: DRILL_CHECK,
        ok: true,
        finding: `these custodians' shares are valid: ${names}`.slice(0, 390),
        facts: { givers: givers.join(', ').slice(0, 390), unchanged: after },
      });
      const result = `Drill passed. The servers accepted the shares of ${names}.`;
      for (const line of wrapLines(result, 80, '  ')) run.people.say(line);
    },
  };
}

/** Describes the state that a drill must not change: share counts, rotation status and keyring term. */
async function describeKeyState(run: CeremonyContext, purpose: KeyRotationKind): Promise<string> {
  return withActiveNodeChangeDetection(run, async (leadership) => {
    const { required, started } = await (await RotationOperation.on(leadership.session, purpose)).status();
    const { shares, threshold } = await leadership.peer.sealStatus({ signal: run.signal });
    const response = await leadership.session.request(...apiCall('readKeyStatus'), undefined, { signal: run.signal });
    const { term } = getResponseData(response);
    return (
      `${threshold} of ${shares} shares, ${required} required, ` +
      `${started ? 'a rotation' : 'no rotation'} in progress, keyring term ${typeof term === 'number' ? term.toString() : 'not readable'}`
    );
  });
}

function rosterStep(): CeremonyStep {
  return {
    id: 'roster',
    title: 'record in the roster which shares were verified',
    who: 'administrator',
    done: (run) => run.events.some(({ event }) => event === 'roster'),
    async run(run) {
      const { roster } = run;
      if (roster === undefined) {
        await run.record({ event: 'note', text: 'this cluster has no roster' });
        return;
      }
      await saveRosterInRecordFolder(
        run,
        markSharesVerified(roster, readVerifiedCustodians(run) ?? [], run.tools.now()),
      );
    },
  };
}
