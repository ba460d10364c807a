import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { QuorateError, rethrowUnexpected } from '../../core/errors.ts';
import { readTextFile, replaceFile } from '../../core/files/files.ts';
import { pollUntil } from '../../core/retry.ts';
import type { ThrowawayCluster } from '../../local-cluster/cluster.ts';
import { PEER_FILES } from '../../local-cluster/cluster-files.ts';
import type { OperatorTask } from '../../recovery-kit/runbook/read-section.ts';
import { allowsUnauthenticatedAccess } from '../../vault/auth/unauthenticated-access.ts';
import { connectPeer } from '../../vault/cluster/connect-peer.ts';

/* Plays the servers' operator for a runbook, on a temporary cluster. */

const POLL_INTERVAL_MS = 50;
const RELOAD_TIMEOUT_MS = 20_000;
const RESTART_REQUEST_FILE = 'restart.request';

/** The runbook's `RESTART`. The servers are children of this process, so the command asks it, through a file in HOME. */
export const RESTART_COMMAND = `cd && echo "$QUORATE_PEER" > ${RESTART_REQUEST_FILE} && while [ -e ${RESTART_REQUEST_FILE} ]; do sleep 0.1; done`;

/** Runs `work`, and meanwhile restarts the peers that `RESTART_COMMAND` names. */
export async function withRestartsOnRequest<T>(
  cluster: ThrowawayCluster,
  home: string,
  work: () => Promise<T>,
): Promise<T> {
  const file = join(home, RESTART_REQUEST_FILE);
  const finished = new AbortController();
  const serve = async (): Promise<void> => {
    while (!finished.signal.aborted) {
      const request = await readFile(file, 'utf8').catch(() => '');
      if (request.endsWith('\n'))
        await cluster.restart(findPeer(cluster, request.trim()).index).finally(() => rm(file));
      await sleep(POLL_INTERVAL_MS);
    }
  };
  const [result] = await Promise.all([
    work().finally(() => {
      finished.abort();
    }),
    serve(),
  ]);
  return result;
}

export async function performOperatorTask(cluster: ThrowawayCluster, task: OperatorTask): Promise<void> {
  const { action, setting } = task;
  for (const { index, folder } of task.peers.map((name) => findPeer(cluster, name))) {
    const file = join(folder, PEER_FILES.config);
    const edit = async (change: (text: string) => string): Promise<void> =>
      replaceFile(file, change(await readTextFile(file)));
    if (action === 'add-to-listener')
      await edit((text) => text.replace(/^listener .*\n/m, (line) => `${line}${setting}\n`));
    if (action === 'add-to-top-level') await edit((text) => `${setting}\n${text}`);
    if (action === 'remove-setting') await edit((text) => text.replace(`${setting}\n`, ''));
    if (action === 'restart') await cluster.restart(index);
    if (action === 'reload') await cluster.kill(index, 'SIGHUP');
    if (action === 'start-empty') {
      await cluster.kill(index);
      await cluster.wipe(index);
      await edit((text) => text.replaceAll(/^ *retry_join \{[^}]*\}\n/gm, ''));
      await cluster.start(index);
    }
  }
  if (action === 'reload') await waitForReload(cluster, setting);
}

/** A person takes longer to type the next command than a server takes to reload. That command reports a failure. */
async function waitForReload({ peers, caFile }: ThrowawayCluster, setting: string): Promise<void> {
  for (const { name, address, folder } of peers) {
    const isSet = (await readTextFile(join(folder, PEER_FILES.config))).includes(setting);
    const peer = connectPeer({ name, address, ca: caFile });
    const hasReloaded = async (): Promise<boolean> =>
      !(await peer.leader()).isSelf || (await allowsUnauthenticatedAccess(peer, 'generate-root')) === isSet;
    await pollUntil(hasReloaded, Boolean, { timeoutMs: RELOAD_TIMEOUT_MS, intervalMs: POLL_INTERVAL_MS })
      .catch(rethrowUnexpected)
      .finally(() => {
        peer.close();
      });
  }
}

function findPeer({ peers }: ThrowawayCluster, name: string): { readonly index: number; readonly folder: string } {
  const index = peers.findIndex((peer) => peer.name === name);
  const folder = peers[index]?.folder;
  if (folder === undefined) throw new QuorateError('bug', `the temporary cluster has no peer called ${name}`);
  return { index, folder };
}
