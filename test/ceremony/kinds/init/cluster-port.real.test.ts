import { once } from 'node:events';
import { createServer } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { initScriptText, peersOf, prepareCeremony } from '../../../support/ceremony.ts';
import { freshCluster, temporaryFolder } from '../../../support/cluster.ts';
import { eventsOf, expectComplete } from '../../../support/completion.ts';
import { madeUpCustodians } from '../../../support/custodians.ts';

it('does not blame the shares when a joining peer has no cluster port, and resumes after the fix', async () => {
  const crew = await madeUpCustodians('Alice', 'Bo', 'Erin');
  const cluster = await freshCluster({ peers: 2 });
  const blocker = createServer((socket) => socket.destroy()).listen(cluster.peers[1]?.clusterPort, '127.0.0.1');
  onTestFinished(() => void blocker.close());
  await once(blocker, 'listening');
  const folder = await temporaryFolder();
  const ceremony = await prepareCeremony({ folder, peers: peersOf(cluster), crew, script: initScriptText(crew) });

  await expect(ceremony.start()).rejects.toMatchObject({
    code: 'not-ready',
    message: expect.stringMatching(/^peer-2: .*cluster port/) as string,
  });
  const record = ceremony.folder ?? '';
  expect((await eventsOf(record)).filter(({ event }) => event === 'share.refused')).toEqual([]);

  await once(blocker.close(), 'close');
  await cluster.kill(1);
  await cluster.wipe(1);
  await cluster.start(1);
  await ceremony.resume(record);
  await expectComplete(cluster, crew, record);
});
