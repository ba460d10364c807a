import { QuorateError } from '../../core/errors.ts';
import type { CeremonyKind, CeremonyContext, CeremonyStep } from '../engine/ceremony-kind.ts';
import { withActiveNodeChangeDetection } from '../../ceremony-protocol/cluster/active-node.ts';
import { withLockReleaseOnError, releaseLockStep } from '../cluster/ceremony-lock-steps.ts';
import { testEveryShare } from './drill/test-every-share.ts';
import { RotationOperation, type KeyRotationKind } from '../../ceremony-protocol/operations/rotation-api.ts';
import { detectKeyRotationKind, runRotationPreflight } from '../rotation/preflight.ts';
import { buildDrillClosingEvent, DRILL_CHECK, listDrilledShares, summariseDrill } from '../../record/drill-results.ts';
import { findRecordedChecks } from '../../record/events.ts';
import { createRotationLockStep } from '../rotation/rotation-step-list.ts';
import { saveRosterInRecordFolder } from '../engine/save-roster.ts';
import { findRosterEntryByCustodian, markSharesVerified } from '../../ceremony-protocol/roster/roster.ts';
import { fetchClusterStatus } from '../../ceremony-protocol/cluster/peer-status.ts';
import { apiCall } from '../../vault/api/node-vault-commands.ts';
import { getResponseData } from '../../vault/responses/parse.ts';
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

function drillStep(): CeremonyStep {
  return {
    id: 'drill',
    title: 'custodians submit their shares; the servers verify and then discard them',
    who: 'custodians',
    done: (run) => findRecordedChecks(run.events, DRILL_CHECK).some(({ ok }) => ok),
    async run(run) {
      const purpose = detectKeyRotationKind(await fetchClusterStatus(run));
      const before = await readKeyState(run, purpose);
      await testEveryShare(run, { purpose, shares: before.shares, threshold: before.threshold });
      const after = await readKeyState(run, purpose);
      if (before.text !== after.text) {
        throw new QuorateError(
          'server-response',
          "the cluster's share counts, rotation status or keyring term changed during the drill",
          {
            hint: `Before: ${before.text}. After: ${after.text}. Check which other operation ran at the same time.`,
          },
        );
      }
      await run.record(buildDrillClosingEvent(run.events, after.text));
      await reportResults(run);
    },
  };
}

async function reportResults(run: CeremonyContext): Promise<void> {
  const { proved = [], rejected = [] } = summariseDrill(run.events).drill ?? {};
  // No custodian is identified if every remote custodian's response or receipt was lost.
  const accepted = `The servers accepted the shares of ${proved.join(', ') || 'unidentified custodians'}.`;
  run.people.say(rejected.length === 0 ? `  Drill passed. ${accepted}` : `  ${accepted}`);
  if (rejected.length > 0) {
    run.people.say(
      `  NOT VALID: the share of ${rejected.join(', ')}. Check each for a typing error or an old generation. If a valid share is lost, rotate the shares.`,
    );
  }
  const untested = (run.roster?.shares ?? [])
    .map(({ holder }) => holder)
    .filter((holder) => !proved.includes(holder) && !rejected.includes(holder));
  if (untested.length === 0) return;
  for (const holder of untested) await run.record({ event: 'note', text: `the share of ${holder} was not tested` });
  run.people.say(`  Not tested: ${untested.join(', ')}. Include them in the next drill.`);
}

/** Reads the state that a drill must not change: share counts, rotation status and keyring term. */
async function readKeyState(
  run: CeremonyContext,
  purpose: KeyRotationKind,
): Promise<{ readonly shares: number; readonly threshold: number; readonly text: string }> {
  return withActiveNodeChangeDetection(run, async (leadership) => {
    const { required, started } = await (await RotationOperation.on(leadership.session, purpose)).status();
    const { shares, threshold } = await leadership.peer.sealStatus({ signal: run.signal });
    const response = await leadership.session.request(...apiCall('readKeyStatus'), undefined, { signal: run.signal });
    const { term } = getResponseData(response);
    const text =
      `${threshold} of ${shares} shares, ${required} required, ` +
      `${started ? 'a rotation' : 'no rotation'} in progress, keyring term ${typeof term === 'number' ? term.toString() : 'not readable'}`;
    return { shares, threshold, text };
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
      let marked = roster;
      for (const { holder, fingerprint, ok, time } of listDrilledShares(run.events)) {
        // A drill that is resumed after a rotation has tested the custodian's previous share.
        const listed = findRosterEntryByCustodian(roster, holder)?.fingerprint.sha256;
        if (ok && fingerprint === listed) marked = markSharesVerified(marked, [holder], new Date(time));
      }
      await saveRosterInRecordFolder(run, marked);
    },
  };
}
