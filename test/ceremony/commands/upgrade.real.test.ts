import { expect, it } from 'vitest';
import { filterRecordLines } from '../../../src/record/events.ts';
import { lastRecord } from '../../support/desk.ts';
import { createOperationsDesk, serveRestarts, unwrap } from '../../support/operations.ts';
import { errorCode } from '../../support/quorate.ts';
import { SEALED, standings } from '../../support/sealed.ts';
import { whileWriting } from '../../support/steady-writer.ts';
import { install, startPreviousRelease, versionUnderTest, whyUnsafeToStop } from '../../support/upgrade.ts';

it('upgrades from the previous release under a steady writer, and unseals no peer with another version', async () => {
  const [live, version] = await Promise.all([startPreviousRelease(), versionUnderTest()]);
  const desk = await createOperationsDesk(live);
  const unsafe: string[] = [];
  let restarts = 0;
  const command = await serveRestarts(live.cluster, async (index) => {
    unsafe.push(...[await whyUnsafeToStop(live, index)].filter((why) => why !== undefined));
    // The first installation fails without a word.
    if ((restarts += 1) > 1) await install(live, index);
    await live.cluster.restart(index);
  });
  const upgrade = (to: string): ReturnType<typeof desk.run> =>
    desk.run('restart', '--to-version', to, '--restart-command', command, ...desk.shares);

  const writes = await whileWriting(live, async () => {
    const stopped = await upgrade(version);
    expect([errorCode(stopped), restarts], stopped.stderr).toEqual(['not-ready', 1]);
    expect(unwrap(stopped.stderr)).toContain(`, not ${version}`);
    expect(await standings(live)).toContainEqual(SEALED);
    const resumed = await desk.resume(...desk.shares);
    expect(resumed.status, resumed.stderr).toBe(0);
  });
  expect([writes.lost, unsafe, restarts]).toEqual([[], [], 4]);
  const { lines } = await lastRecord(desk.folder);
  expect(filterRecordLines(lines, 'peer').map((peer) => peer.version)).toEqual([version, version, version]);
  expect(filterRecordLines(lines, 'snapshot')).toHaveLength(1);

  const downgrade = await upgrade('1.0.0');
  expect([errorCode(downgrade), restarts]).toEqual(['preflight-failed', 4]);
  expect(unwrap(downgrade.stderr)).toContain('would be a downgrade');
});
