import { expect } from 'vitest';
import { replaceSealStanzas } from '../../src/local-cluster/cluster-files.ts';
import { callPeer, type LiveCluster, reseal, unsealAll, waitForAll, waitForVoters } from './cluster.ts';
import { at } from './http.ts';
import { leader } from './rotation-faults.ts';
import { waitUntil } from './wait.ts';

const KEPT = 'quorate/data/kept';

/** The stanzas by the type of the seal, and `disabled` in an old one. */
export type Stanzas = (type: string, disabled: boolean) => string | Promise<string>;

export const DISABLED = '  disabled = "true"\n';

export const writeSeal = ({ cluster }: LiveCluster, index: number, stanzas: string): Promise<void> =>
  replaceSealStanzas(cluster.peers[index]?.folder ?? '', stanzas);

/** Does to the servers what people are told to: their configuration first, then a restart. */
export function administering(live: LiveCluster, stanzas: Stanzas): (say: string) => Promise<void> {
  return async (say) => {
    const name = /server of (\S+?)[.,]/.exec(say)?.[1];
    const index = live.cluster.peers.findIndex((peer) => peer.name === name);
    if (index < 0) return;
    const [doing = ''] = say.split(' If it ');
    const [, changed, fresh] = /(?:Put|Keep only) the (new )?([\w-]+) stanza/.exec(doing) ?? [];
    const disabled = /the (?:old )?([\w-]+) stanza with disabled/.exec(doing)?.[1];
    const text = [
      ...(fresh === undefined || (fresh === disabled && changed === undefined) ? [] : [await stanzas(fresh, false)]),
      ...(disabled === undefined ? [] : [await stanzas(disabled, true)]),
    ].join('\n');
    await writeSeal(live, index, text);
    if (live.cluster.peers[index]?.pid !== undefined) await live.cluster.kill(index, 'SIGTERM');
    // As its unit would (Restart=on-failure): a server whose plugin does not answer in time ends.
    await live.cluster.start(index).catch(() => live.cluster.start(index));
  };
}

/** All servers start cold: a seal opens its own, shares the others; what was written at the start is read. */
export async function opensCold(live: LiveCluster, seal: string): Promise<void> {
  await reseal(live);
  if (seal === 'shamir') await unsealAll(live);
  await waitForAll(live.cluster, `is open under ${seal}`, (one) => one['sealed'] === false && one['type'] === seal);
  const { body } = await callPeer(live.cluster, await leader(live), 'GET', KEPT, { token: live.rootToken });
  expect(at(body, 'data', 'data', 'written')).toBe('before');
  await waitForVoters(live);
}

export async function writeKept(live: LiveCluster): Promise<void> {
  const body = { data: { written: 'before' } };
  await waitUntil('it is written', async () => {
    const reply = await callPeer(live.cluster, await leader(live), 'POST', KEPT, { token: live.rootToken, body });
    return reply.status === 200;
  });
}
