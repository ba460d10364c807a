import { omitUndefined } from '../../core/omit-undefined.ts';
import { QuorateError } from '../../core/errors.ts';
import { waitForReplication } from '../cluster/raft-quorum-checks.ts';
import { isFailedCheckOverridden } from '../preflight/findings.ts';
import type { CeremonyKind, CeremonyStep } from '../engine/ceremony-kind.ts';
import { withLockReleaseOnError, acquireLockStep, releaseLockStep } from '../cluster/ceremony-lock-steps.ts';
import { takeCeremonySnapshot } from '../rotation/pre-rotation-snapshot.ts';
import { RAFT_VOTERS_CHECK_CODE } from '../rotation/raft-voters.ts';
import { assertSameClusterId } from '../unseal/verify-cluster-id.ts';
import { runRestartPreflight } from './restart/preflight.ts';
import { hasRestartBegun, isPeerRestarted } from './restart/restart-progress.ts';
import { RollingRestart } from './restart/rolling-restart.ts';
import { type RestartScript, RESTART_FORMAT } from '../../ceremony-protocol/scripts/restart.ts';

/** Restarts or upgrades the peers one at a time, while the cluster keeps serving. */
export const restartCeremony: CeremonyKind<RestartScript> = {
  ...RESTART_FORMAT,
  preflight: runRestartPreflight,
  // A drill verifies the shares.
  remoteNeeds: (_script, seal) =>
    seal?.type === 'shamir' ? { usesRoster: true, runsDrill: true, operation: 'rotate-root-key' } : undefined,

  steps(script): readonly CeremonyStep[] {
    const rolling = new RollingRestart(script);
    const { 'to-version': target, 'restart-command': command } = script;
    const restartMethod = `${target === undefined ? 'restarted' : `upgraded to ${target}`} by ${command === undefined ? 'an operator' : 'the restart command'}`;
    const restarts: readonly CeremonyStep[] = [
      {
        id: 'prove',
        title:
          'custodians enter their shares once, and the server verifies them; with auto-unseal, test the seal instead',
        who: 'custodians',
        done: hasRestartBegun,
        run: (run) => rolling.proveUnseal(run),
      },
      ...(target === undefined && script.snapshot === undefined ? [] : [snapshotStep(script)]),
      {
        id: 'standbys',
        title: `each standby in turn is ${restartMethod}, is unsealed, and catches up`,
        who: 'administrator',
        done: async (run) => (await rolling.listPending(run)).every(({ state }) => state === 'active'),
        run: (run) => rolling.restartPending(run, { includeActive: false }),
      },
      {
        id: 'active',
        title: `the active node steps down, and is ${restartMethod} as a standby`,
        who: 'administrator',
        done: async (run) => (await rolling.listPending(run)).length === 0,
        run: (run) => rolling.restartPending(run, { includeActive: true }),
      },
    ];
    return [
      // An interrupted restart may have left no active node. The lock is taken again before the next peer is stopped.
      { ...acquireLockStep, done: hasRestartBegun },
      ...rolling.held.during(restarts.map((step) => withLockReleaseOnError(step))),
      withLockReleaseOnError(confirmStep),
      releaseLockStep,
    ];
  },
};

function snapshotStep({ snapshot }: RestartScript): CeremonyStep {
  return {
    id: 'snapshot',
    title: 'save a snapshot, which is the only way to roll back to the old version',
    who: 'administrator',
    done: (run) => run.events.some(({ event }) => event === 'snapshot') || hasRestartBegun(run),
    run: (run) => takeCeremonySnapshot(run, omitUndefined({ snapshot })),
  };
}

const confirmStep: CeremonyStep = {
  id: 'confirm',
  title: 'verify that all peers are unsealed, belong to one cluster, and have caught up',
  who: 'administrator',
  done: () => false,
  async run(run) {
    const peers = run.cluster.peers.filter(
      (peer) => isPeerRestarted(run, peer) || !isFailedCheckOverridden(run, RAFT_VOTERS_CHECK_CODE),
    );
    const { behind } = await waitForReplication(run, peers);
    await assertSameClusterId(run, run.cluster.peers, run.roster?.['cluster-id']);
    if (behind.length === 0) return;
    const names = behind.map(({ name }) => name).join(', ');
    throw new QuorateError('not-ready', `sealed, unreachable or behind the active node: ${names}`, {
      hint: 'Run quorate status for the next step. Then resume the ceremony.',
    });
  },
};
