// Servers: openbao, vault, vault-1.21
import { copyFileSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { peersOf } from '../../support/ceremony.ts';
import { sharedCluster, temporaryFolder } from '../../support/cluster.ts';
import { describeOn } from '../../support/only-on.ts';
import { type Ended, errorCode, quorate, startQuorate } from '../../support/quorate.ts';
import { ceremonyToken, quorumCeremony } from '../../support/quorum.ts';
import { planOf } from '../../support/root-token.ts';
import { prepareRotation, rosterOf } from '../../support/rotation.ts';
import { PATHS, SERVER, UNAUTHENTICATED_ACCESS } from '../../support/server.ts';
import { waitUntil } from '../../support/wait.ts';
import { callerOf, type Told, toldBy } from '../support.ts';

describe(`quorate watch, with ceremonies on ${SERVER}`, () => {
  describe('that are recorded', () => {
    const shared = sharedCluster({ peers: 1 });

    it('is silent about a root token by ceremony, and tells of one that somebody starts by hand', async () => {
      const live = shared();
      const token = await ceremonyToken(live);
      const [one = '', two = ''] = live.shares;
      const [peer] = live.cluster.peers;
      const folder = await temporaryFolder();
      copyFileSync(live.cluster.configFile, join(folder, 'quorate.yaml'));
      const begin = readFileSync(peer!.auditFile).length;
      const watch = startQuorate(['watch', '--state', 'state.json', peer!.auditFile], { cwd: folder });
      const told = toldBy(watch);
      await waitUntil('it has begun', () => existsSync(join(folder, 'state.json')));

      const script = planOf();
      const root = await quorumCeremony({
        peers: peersOf(live.cluster),
        token,
        script,
        givers: [one, two],
        folder,
      });
      await root.start();
      const path = `${PATHS.generateRoot}/attempt`;
      await callerOf(live)('PUT', path, { body: {}, token });
      await callerOf(live)('DELETE', path, { token });
      await waitUntil('it tells of the one by hand', () => told.length > 0);
      watch.child.kill('SIGTERM');
      expect((await watch.ended).status).toBe(0);
      expect(told).toMatchObject([{ rule: 'quorum-operation', what: expect.stringContaining(path) as string }]);

      writeFileSync(join(folder, 'part.log'), readFileSync(peer!.auditFile).subarray(begin));
      const once = await quorate(['watch', '--once', 'part.log', '--format', 'json'], { cwd: folder });
      expect(once.status).toBe(5);
      const { alerts } = JSON.parse(once.stdout) as { readonly alerts: readonly Told[] };
      expect(alerts.map(({ rule }) => rule)).toEqual(['quorum-operation']);
    });
  });
});

describeOn('vault')('quorate watch, with the log of HashiCorp Vault itself', () => {
  const shared = sharedCluster({ peers: 1, extra: UNAUTHENTICATED_ACCESS });

  it('tells of a rotation that no audit log has, and is silent about a drill by ceremony', async () => {
    const live = shared();
    const roster = await rosterOf(live, ['Alice', 'Bo', 'Cleo']);
    const ceremony = await prepareRotation({ live, script: { ceremony: 'drill' }, roster });
    const { folder: record } = await ceremony.start();
    const folder = await temporaryFolder();
    const config = `${readFileSync(live.cluster.configFile, 'utf8')}\nrecords: ${dirname(record)}\n`;
    writeFileSync(join(folder, 'quorate.yaml'), config);
    const log = join(live.cluster.peers[0]!.folder, 'server.log');
    const judged = (): Promise<Ended> => quorate(['watch', '--once', log, '--format', 'json'], { cwd: folder });
    const rekeys = readFileSync(log, 'utf8').split('rekey initialized').length - 1;
    // The third share is tested in a round of its own.
    expect([rekeys, errorCode(await judged())]).toEqual([2, 'file-invalid']);
    await callerOf(live)('PUT', 'sys/rekey/init', { body: { secret_shares: 3, secret_threshold: 2 }, token: '' });
    const found = JSON.parse((await judged()).stdout) as { readonly alerts: readonly object[] };
    expect(found.alerts).toMatchObject([{ rule: 'quorum-operation', count: 1 }]);
  });
});
