// Servers: openbao, vault, vault-1.21
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { initialisedCluster, temporaryFolder, unsealPeer } from '../../support/cluster.ts';
import { at } from '../../support/http.ts';
import { quorate, startQuorate } from '../../support/quorate.ts';
import { FLAVOUR, SERVER, UNAUTHENTICATED_ACCESS } from '../../support/server.ts';
import { waitUntil } from '../../support/wait.ts';
import { callerOf, toldBy } from '../support.ts';

describe(`quorate watch beside servers of ${SERVER}`, () => {
  it('tells of a seal, of an unseal, of what no log has, and of an audit device that is gone', async () => {
    const live = await initialisedCluster({ peers: 1, extra: UNAUTHENTICATED_ACCESS });
    const [peer] = live.cluster.peers;
    const folder = await temporaryFolder();
    const args = ['watch', '--config', live.cluster.configFile, '--state', 'state.json', peer!.auditFile];
    const watch = startQuorate(args, { cwd: folder });
    const alerts = toldBy(watch);
    const told = (): string[] => alerts.flatMap(({ state, rule, what }) => [`${state} ${rule}`, what]);
    const tells = (what: string): Promise<unknown> => waitUntil(`it tells: ${what}`, () => told().includes(what));
    const state = join(folder, 'state.json');
    await waitUntil('it has found its request in the log', () => {
      if (!existsSync(state)) return false;
      return readFileSync(state, 'utf8').includes(`"canary":["${peer!.name}"]`);
    });
    if (FLAVOUR === 'vault') {
      const body = { secret_shares: 3, secret_threshold: 2 };
      const nonce = at(await callerOf(live)('PUT', 'sys/rekey/init', { body, token: '' }), 'nonce');
      const rotation = 'rotation of the root key, or drill: update sys/rekey/init';
      await tells(rotation);
      await callerOf(live)('DELETE', 'sys/rekey/init', { body: { nonce }, token: '' });
      const log = join(peer!.folder, 'server.log');
      const found = await quorate(['watch', '--once', log, '--format', 'json'], { cwd: folder });
      const { alerts } = JSON.parse(found.stdout) as { readonly alerts: readonly { readonly what: string }[] };
      expect([found.status, alerts.map(({ what }) => what)]).toEqual([5, [rotation]]);
    }
    await callerOf(live)('PUT', 'sys/seal');
    await tells('seal: update sys/seal');
    await tells('opened sealed');
    // By a ceremony, with its record, which is done before anybody asks for the nonce of the attempt.
    const files = live.shares.slice(0, 2).map((share, index) => {
      const file = join(folder, `${index}.share`);
      writeFileSync(file, share, { mode: 0o600 });
      return ['--share-file', file];
    });
    const unseal = ['unseal', '--config', live.cluster.configFile, ...files.flat()];
    const unsealed = await quorate(unseal, { cwd: folder });
    expect(unsealed.status, unsealed.stderr).toBe(0);
    await tells('resolved sealed');
    alerts.length = 0;
    await callerOf(live)('PUT', 'sys/seal');
    await tells('opened sealed');
    expect(told()).not.toContain('opened unsealed');
    await unsealPeer(live, 0);
    await tells('resolved sealed');
    await tells('opened unsealed');
    if (FLAVOUR === 'vault') {
      await callerOf(live)('DELETE', 'sys/audit/main');
    } else {
      const config = join(peer!.folder, 'server.hcl');
      writeFileSync(config, readFileSync(config, 'utf8').replace(/\naudit "file"[^]*?\n}\n/, '\n'));
      await live.cluster.kill(0, 'SIGHUP');
    }
    await tells('opened audit-silent');
    expect(told()).not.toContain('opened audit-log-missing');
    watch.child.kill('SIGTERM');
    expect((await watch.ended).status).toBe(0);
  });
});
