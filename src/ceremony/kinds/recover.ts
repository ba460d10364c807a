import type { Kind, Step } from '../kind.ts';
import { snapshotScriptFaults } from '../script.ts';
import { describeState, isOpen, surveyPeers } from '../survey.ts';
import { named } from '../unseal/target.ts';
import { rotationRemainsStep } from './recover/remains.ts';
import { type RecoverScript, recoverScript } from './recover/script.ts';
import { checkStep, failedRotation, recoveryPlan } from './recover/source.ts';
import { emptyPeerSteps } from './restore/steps.ts';
import { failed, type Finding, passed } from '../findings.ts';

/**
 * Brings the old shares, or the old root key, back from a snapshot, when a rotation was only partly written and no peer opens any more.
 * While a single peer is unsealed this is the wrong way: resuming the rotation then loses nothing.
 */
export const recover: Kind<RecoverScript> = {
  name: 'recover',
  schema: recoverScript,

  faults: snapshotScriptFaults,

  async preflight(script, run) {
    const { cluster, signal } = run;
    const surveys = await surveyPeers(cluster.peers, { signal });
    const open = surveys.filter(isOpen);
    const known = script.peer === undefined || cluster.peers.some(({ name }) => name === script.peer);
    const hopeless = open.length > 0 && (await failedRotation({ ...run, cluster }, script)).hopeless;
    const findings: Finding[] = open.map(({ peer }) => ({
      code: 'all-sealed',
      severity: hopeless ? 'ok' : 'error',
      message: `${peer.name} is unsealed${hopeless ? '; the rotation found that neither the new nor the old shares are valid' : ''}`,
      fix: 'Do not restart or seal any peer. Resume the rotation: while a peer is unsealed, that repairs the cluster without data loss.',
    }));
    if (open.length === 0) {
      const states = surveys.map((one) => named(one.peer.name, describeState(one))).join('; ');
      findings.push(passed('all-sealed', `no peer is unsealed; ${states}`));
    }
    if (!known) {
      const mend = `Peers: ${cluster.peers.map(({ name }) => name).join(', ')}.`;
      findings.push(failed('peer', 'the requested peer is not in this cluster', mend));
    }
    return findings;
  },

  steps(script): readonly Step[] {
    const plan = recoveryPlan(script);
    return [checkStep(script), ...emptyPeerSteps(plan), rotationRemainsStep(script, plan)];
  },
};
