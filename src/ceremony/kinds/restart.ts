import { defined } from '../../core/defined.ts';
import { QuorateError } from '../../core/errors.ts';
import { waitForReplication } from '../cluster/rolling.ts';
import { isAccepted } from '../findings.ts';
import type { Kind, Step } from '../kind.ts';
import { freeingOnError, lockStep, unlockStep } from '../lock-steps.ts';
import { takeSnapshot } from '../rotation/snapshot.ts';
import { VOTERS } from '../rotation/voters.ts';
import { participantFaults } from '../script.ts';
import { assertOneCluster } from '../unseal/identity.ts';
import { restartPreflight } from './restart/preflight.ts';
import { hasBegun, isRestarted } from './restart/progress.ts';
import { RollingRestart } from './restart/rolling-restart.ts';
import { type RestartScript, restartScript } from './restart/script.ts';

/** Restarts or upgrades the peers one at a time, while the cluster serves. */
export const restart: Kind<RestartScript> = {
  name: 'restart',
  schema: restartScript,
  faults: (script) => [
    ...participantFaults(script),
    ...(script.namespace === undefined
      ? []
      : ['namespace: not supported, because a restart applies to the whole cluster']),
  ],
  preflight: restartPreflight,
  // The shares are proved by a drill.
  remoteNeeds: (_script, seal) =>
    seal?.type === 'shamir' ? { usesRoster: true, operation: 'rotate-root-key' } : undefined,

  steps(script): readonly Step[] {
    const rolling = new RollingRestart(script);
    const { 'to-version': target, 'restart-command': command } = script;
    const how = `${target === undefined ? 'restarted' : `upgraded to ${target}`} by ${command === undefined ? 'an operator' : "the script's command"}`;
    const restarts: readonly Step[] = [
      {
        id: 'prove',
        title: 'enter the shares once and verify them with a drill; with auto-unseal, test the seal instead',
        who: 'custodians',
        done: hasBegun,
        run: (run) => rolling.proveUnseal(run),
      },
      ...(target === undefined && script.snapshot === undefined ? [] : [snapshotStep(script)]),
      {
        id: 'standbys',
        title: `each standby in turn is ${how}, is unsealed, and catches up`,
        who: 'administrator',
        done: async (run) => (await rolling.listPending(run)).every(({ state }) => state === 'active'),
        run: (run) => rolling.restartPending(run, { includeActive: false }),
      },
      {
        id: 'active',
        title: `the active node steps down, and is ${how} as a standby`,
        who: 'administrator',
        done: async (run) => (await rolling.listPending(run)).length === 0,
        run: (run) => rolling.restartPending(run, { includeActive: true }),
      },
    ];
    return [
      // An interrupted restart may have left no active node. The lock is taken again before the next peer is stopped.
      { ...lockStep, done: hasBegun },
      ...rolling.held.during(restarts.map((step) => freeingOnError(step))),
      freeingOnError(confirmStep),
      unlockStep,
    ];
  },
};

function snapshotStep({ snapshot }: RestartScript): Step {
  return {
    id: 'snapshot',
    title: 'save a snapshot, which is the only way to roll back to the old version',
    who: 'administrator',
    done: (run) => run.events.some(({ event }) => event === 'snapshot') || hasBegun(run),
    run: (run) => takeSnapshot(run, defined({ snapshot })),
  };
}

const confirmStep: Step = {
  id: 'confirm',
  title: 'verify that all peers are unsealed, belong to one cluster, and have caught up',
  who: 'administrator',
  done: () => false,
  async run(run) {
    const peers = run.cluster.peers.filter((peer) => isRestarted(run, peer) || !isAccepted(run, VOTERS));
    const { behind } = await waitForReplication(run, peers);
    await assertOneCluster(run, run.cluster.peers, run.roster?.['cluster-id']);
    if (behind.length === 0) return;
    const names = behind.map(({ name }) => name).join(', ');
    throw new QuorateError('not-ready', `sealed, unreachable or behind the active node: ${names}`, {
      hint: 'Run quorate status for the next step. Then resume the ceremony.',
    });
  },
};
