import { findRosterEntryByCustodian } from '../../ceremony-protocol/roster/roster.ts';
import { type Roster, countShares } from '../../ceremony-protocol/roster/schema.ts';
import { listCeremonyScriptCustodians } from '../../ceremony-protocol/scripts/common-fields.ts';
import type { RemoteScript } from '../../ceremony-protocol/scripts/remote-scripts.ts';
import { findCustodianShare, readLastCeremonyRoster, saveLastCeremonyRoster } from '../store/share-store.ts';
import { formatClusterOrNamespaceName } from '../../ceremony-protocol/cluster/cluster-access.ts';

interface CompletedCeremony {
  readonly ceremony: string;
  readonly script: RemoteScript;
  /** The roster that the administrator reports as being in effect. */
  readonly roster: Roster;
  /** Whether this `join` saw the ceremony before it ended. */
  readonly wasSeenRunning: boolean;
}

/**
 * Saves the roster of a completed ceremony as the one in effect, if the ceremony's script explains it. Only an
 * initialisation or a restore that the custodian has just followed leads back to an earlier generation.
 * @returns whether the roster was saved.
 */
export async function adoptFinalRoster(
  { home, name }: { readonly home: string; readonly name: string },
  { ceremony, script, roster, wasSeenRunning }: CompletedCeremony,
): Promise<boolean> {
  const isRestore = script.ceremony === 'restore-snapshot' || script.ceremony === 'recover';
  if (roster.cluster !== formatClusterOrNamespaceName(script.cluster, script.namespace)) return false;
  if (!isRestore && !isRosterOfScript(roster, script)) return false;
  const isListed = findRosterEntryByCustodian(roster, name) !== undefined;
  if (!isRestore && isListed && (await findCustodianShare(home, roster, name))?.ceremony !== ceremony) return false;
  const saved = await readLastCeremonyRoster(home, roster.cluster);
  const isNewer = saved === undefined ? !isRestore : roster.generation > saved.roster.generation;
  if (!isNewer && !(wasSeenRunning && (isRestore || script.ceremony === 'init'))) return false;
  await saveLastCeremonyRoster(home, roster);
  return true;
}

function isRosterOfScript(roster: Roster, script: RemoteScript): boolean {
  const custodians = listCeremonyScriptCustodians(script);
  return (
    'threshold' in script &&
    roster.threshold === script.threshold &&
    countShares(roster) === custodians.length &&
    custodians.every(({ name, pgp, ssh }) => {
      const entry = findRosterEntryByCustodian(roster, name);
      return (
        entry !== undefined && entry.pgp === pgp?.fingerprint && (ssh === undefined || entry.ssh === ssh.fingerprint)
      );
    })
  );
}
