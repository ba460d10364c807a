import { join } from 'node:path';
import { defined } from '../../../core/defined.ts';
import { QuorateError } from '../../../core/errors.ts';
import { ifThere, readText } from '../../../core/files/files.ts';
import type { Run, Step } from '../../kind.ts';
import { keepRoster, ROSTER_FILE } from '../../roster/keep.ts';
import { parseRoster } from '../../roster/roster.ts';
import type { Roster } from '../../roster/schema.ts';
import { provedEntries, provedShares } from '../../proving.ts';
import type { InitScript } from './script.ts';

/** The roster's first generation, from the custodians' proofs; `clusterId` is known once a peer is unsealed. */
export function rosterOfProofs(
  script: InitScript,
  run: Pick<Run, 'events' | 'cluster'>,
  recovery: boolean,
  clusterId?: string,
): Roster {
  return {
    cluster: run.cluster.name,
    ...defined({ 'cluster-id': clusterId }),
    generation: 1,
    threshold: script.threshold,
    seal: recovery ? 'recovery' : 'shamir',
    shares: [...provedEntries(script.custodians, provedShares(run.events))],
    previous: [],
  };
}

/** Writes the roster that people review, commit and sign. */
export function rosterStep(script: InitScript): Step {
  return {
    id: 'roster',
    title: "write the roster, which lists each custodian and their share's fingerprint",
    who: 'administrator',
    async done(run) {
      const text = await ifThere(readText(join(run.folder, ROSTER_FILE)));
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
      await keepRoster(run, rosterOfProofs(script, run, seal.recoverySeal, seal.clusterId));
    },
  };
}
