import { join } from 'node:path';
import { omitUndefined } from '../../../core/omit-undefined.ts';
import { QuorateError } from '../../../core/errors.ts';
import { ignoreMissingFile, readTextFile } from '../../../core/files/files.ts';
import type { CeremonyContext, CeremonyStep } from '../../engine/ceremony-kind.ts';
import { saveRosterInRecordFolder } from '../../engine/save-roster.ts';
import { parseRoster } from '../../../ceremony-protocol/roster/roster.ts';
import type { Roster } from '../../../ceremony-protocol/roster/schema.ts';
import { buildRosterEntries, readRecordedShareDecryptions } from '../../shares/confirm-share-decryption.ts';
import type { InitScript } from '../../../ceremony-protocol/scripts/init.ts';
import { ROSTER_FILE } from '../../../record/folder.ts';

/** Builds the first roster generation from the custodians' proofs. `clusterId` is known once a peer is unsealed. */
export function buildInitialRoster(
  script: InitScript,
  run: Pick<CeremonyContext, 'events' | 'cluster'>,
  recovery: boolean,
  clusterId?: string,
): Roster {
  return {
    cluster: run.cluster.name,
    ...omitUndefined({ 'cluster-id': clusterId }),
    generation: 1,
    threshold: script.threshold,
    seal: recovery ? 'recovery' : 'shamir',
    shares: [...buildRosterEntries(script.custodians, readRecordedShareDecryptions(run.events))],
    previous: [],
  };
}

/** Writes the roster for the participants to review, commit and sign. */
export function writeInitialRosterStep(script: InitScript): CeremonyStep {
  return {
    id: 'roster',
    title: "write the roster, which lists each custodian and their share's fingerprint",
    who: 'administrator',
    async done(run) {
      const text = await ignoreMissingFile(readTextFile(join(run.folder, ROSTER_FILE)));
      if (text === undefined) return false;
      const roster = parseRoster(text, ROSTER_FILE);
      if (!run.events.some(({ event }) => event === 'roster')) return false;
      if (roster.shares.length === script.shares) return true;
      throw new QuorateError('roster-invalid', `${ROSTER_FILE} does not list ${script.shares} shares`);
    },
    async run(run) {
      const [peer] = run.cluster.peers;
      const seal = await peer?.sealStatus({ signal: run.signal });
      if (seal?.sealed !== false)
        throw new QuorateError('sealed', 'cannot read the cluster id: the first peer is sealed');
      await saveRosterInRecordFolder(run, buildInitialRoster(script, run, seal.recoverySeal, seal.clusterId));
    },
  };
}
