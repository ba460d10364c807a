import type { ParticipantInteraction, ManualServerTask } from '../ceremony/people/participant-prompts.ts';
import { QuorateError } from '../core/errors.ts';
import type { ThrowawayCluster } from '../local-cluster/cluster.ts';
import { replaceSealStanzas } from '../local-cluster/cluster-files.ts';

/** Returns a migration's seal stanzas for a server's configuration. */
export type SealMigrationStanzas = (seals: 'both' | 'new') => string;

/** Wraps `people` so that the rehearsal performs the operator's manual steps on the temporary servers. */
export function withSimulatedOperator(
  people: ParticipantInteraction,
  cluster: ThrowawayCluster,
  stanzas?: SealMigrationStanzas,
): ParticipantInteraction {
  return {
    ...people,
    async act(step) {
      const { say, fields, task } = step;
      if (task === undefined) return people.act(step);
      people.say(`  The rehearsal does this for you: ${say}`);
      await perform(task, cluster, stanzas);
      return Object.fromEntries(fields.map((field) => [field, 'rehearsed']));
    },
  };
}

async function perform(
  task: ManualServerTask,
  cluster: ThrowawayCluster,
  stanzas?: SealMigrationStanzas,
): Promise<void> {
  if (task.action === 'set-data-aside') {
    await cluster.stop('SIGTERM');
    await Promise.all(cluster.peers.map((_, index) => cluster.wipe(index)));
    return;
  }
  const index = cluster.peers.findIndex(({ name }) => name === task.peer);
  const peer = cluster.peers[index];
  if (peer === undefined) throw new QuorateError('bug', `the rehearsal has no peer called ${task.peer}`);
  await cluster.kill(index, 'SIGTERM');
  if (task.action === 'stop') return;
  if (task.action === 'start-empty') await cluster.wipe(index);
  if (task.action === 'change-seal') await replaceSealStanzas(peer.folder, stanzas?.(task.seals) ?? '');
  await cluster.start(index);
}
