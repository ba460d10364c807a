// Servers: openbao (the free edition of Vault has no HSM seals)
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { type FindingJson, toFindingJson } from '../../../src/core/diagnostic-finding.ts';
import { checkRunningPlugins } from '../../../src/hsm/check-plugin.ts';
import type { InstalledPlugin } from '../../../src/hsm/kms/install.ts';
import type { ThrowawayCluster } from '../../../src/local-cluster/cluster.ts';
import { refusesRotation } from '../../support/auto-unseal.ts';
import { callPeer } from '../../support/cluster.ts';
import { at, type HttpReply } from '../../support/http.ts';
import {
  changeSeal,
  initServer,
  installed,
  logOf,
  oneToken,
  sealedServer,
  sealTokens,
  severalTokens,
  slowLibrary,
  type SlowLibrary,
  snapshotVerdict,
  unsealed,
  waitForLog,
  waitUnsealed,
} from '../../support/kms.ts';
import { quorate } from '../../support/quorate.ts';
import { isRunning, processesNaming } from '../../support/processes.ts';
import { softHsm, type SoftHsm, type SoftToken } from '../../support/softhsm.ts';
import { waitUntil } from '../../support/wait.ts';

let plugin: InstalledPlugin;
let hsm: SoftHsm;
let slow: SlowLibrary;
let tokens: SoftToken[];

beforeAll(async () => {
  plugin = await installed();
  hsm = await softHsm();
  slow = await slowLibrary();
  tokens = await sealTokens(hsm, 'hsm-a', 'hsm-b', 'hsm-c');
});

const token = (index: number): SoftToken => tokens[index]!;
const pluginPid = (): number | undefined => processesNaming(plugin.path)[0];
/** So that a health check is not ten minutes away. */
const HEALTH = { health_check_interval: '1s' };

describe('a server whose seal is one token', () => {
  let cluster: ThrowawayCluster;

  it('is told at its start, and again by sys/init, that the token is away, and stores no key then', async () => {
    await hsm.takeAway(token(0));
    cluster = await sealedServer(plugin, oneToken(token(0), HEALTH), { ...hsm.env, ...slow.env });
    const why = 'encryption needs the token (hsm-a/seal: there is no token with label "hsm-a")';
    await waitForLog(cluster, `[ERROR] kms.quorate-kms: ${why}. Do not initialise a new server until`);
    const reply = await initServer(cluster);
    expect([reply.status, reply.body]).toEqual([400, { errors: [`error initializing seal: ${why}`] }]);
    await hsm.putBack(token(0));
    // OpenBao has begun its Raft storage before it asked the seal.
    await cluster.kill(0);
    await cluster.wipe(0);
    await cluster.start(0);
    expect((await initServer(cluster)).status).toBe(200);
    await waitUnsealed(cluster);
  });

  it('unseals by itself when it is restarted, and says in its log what the seal is', async () => {
    const from = (await logOf(cluster)).length;
    await cluster.restart(0);
    await waitUnsealed(cluster);
    const status = await callPeer(cluster, 0, 'GET', 'sys/seal-status');
    expect([at(status.body, 'type'), at(status.body, 'recovery_seal')]).toEqual(['quorate-kms', true]);
    const log = await waitForLog(cluster, '[INFO]  kms.quorate-kms: configured: 1 of hsm-a/seal', from);
    // The old process ended when it was told to: the server had to kill nothing.
    expect(log).not.toMatch(/plugin failed to exit gracefully|killed/);
  });

  it('has the plugin back at its next health check when that is killed', async () => {
    const from = (await logOf(cluster)).length;
    const pid = await waitUntil('the plugin runs', pluginPid);
    process.kill(pid, 'SIGKILL');
    await waitForLog(cluster, 'configured: 1 of hsm-a/seal', from);
    expect(await waitUntil('another runs', pluginPid)).not.toBe(pid);
    expect(await unsealed(cluster)).toBe(true);
  });

  it('opens although an answer of the HSM is lost on its way', async () => {
    await cluster.kill(0);
    await changeSeal(cluster, plugin, oneToken(token(0), { ...HEALTH, lib: slow.lib, timeout: '1' }));
    slow.loseOnce();
    const from = (await logOf(cluster)).length;
    await cluster.start(0);
    await waitUnsealed(cluster);
    expect(slow.hasLost()).toBe(true);
    expect(await logOf(cluster, from)).not.toContain('plugin process exited');
  });

  it('leaves no plugin behind when it is killed itself', async () => {
    const pid = await waitUntil('the plugin runs', pluginPid);
    await cluster.kill(0, 'SIGKILL');
    await waitUntil('the plugin has ended too', () => !isRunning(pid));
  });

  it('tries a wrong PIN once, however often the server asks', async () => {
    await changeSeal(cluster, plugin, oneToken({ ...token(0), pin: 'wrong' }));
    const from = (await logOf(cluster)).length;
    await cluster.start(0);
    await waitForLog(
      cluster,
      '[WARN]  kms.quorate-kms: HSM token hsm-a/seal is unavailable: the HSM token refused the PIN (CKR_PIN_INCORRECT from C_Login)',
      from,
    );
    expect(await hsm.flags('hsm-a')).toContain('PIN count low');
    // A right one takes the flag away; had the plugin tried again, it would be back.
    await hsm.tool('--token-label', 'hsm-a', '--login', '--pin', token(0).pin, '--list-objects');
    const again =
      'the HSM token refused the PIN (CKR_PIN_INCORRECT from C_Login); quorate-kms will not try this PIN again)';
    await waitForLog(cluster, `decryption needs the token (hsm-a/seal: ${again}`, from);
    await waitForLog(cluster, again, (await logOf(cluster)).length);
    expect(await hsm.flags('hsm-a')).not.toContain('PIN count low');
    await cluster.kill(0);
    await changeSeal(cluster, plugin, oneToken(token(0)));
  });

  it('says so when another token bears the name', async () => {
    await hsm.takeAway(token(0));
    const impostor = await hsm.addToken('hsm-a', { pin: token(0).pin });
    await hsm.addKey(impostor, 'AES:32', 'seal', '01', '--sensitive');
    const from = (await logOf(cluster)).length;
    await cluster.start(0);
    await waitForLog(
      cluster,
      `decryption needs the token (hsm-a/seal: the HSM key cannot decrypt the server's stored data: this token has the serial number ${impostor.serial}, but the token that encrypted the data had ${token(0).serial})`,
      from,
    );
    const examined = async (): Promise<readonly [status: number | null, stored: string | undefined]> => {
      const cwd = cluster.peers[0]?.folder ?? '';
      const { status, stdout } = await quorate(['hsm', 'doctor', 'server.hcl', '--format', 'json'], {
        cwd,
        env: hsm.env,
      });
      const { findings } = JSON.parse(stdout) as { readonly findings: readonly FindingJson[] };
      return [status, findings.find(({ code }) => code === 'stored-keys')?.level];
    };
    expect(await examined()).toEqual([5, 'fault']);
    await hsm.takeAway(impostor);
    await hsm.putBack(token(0));
    await waitUnsealed(cluster);
    expect(await examined()).toEqual([0, 'ok']);
  });

  it('does not start on a plugin of which one byte was changed', async () => {
    await cluster.kill(0);
    await changeSeal(
      cluster,
      { ...plugin, sha256: plugin.sha256.replace(/^./, (one) => (one === '0' ? '1' : '0')) },
      oneToken(token(0)),
    );
    await expect(cluster.start(0)).rejects.toMatchObject({
      hint: expect.stringContaining('checksums did not match') as string,
    });
  });

  it('does not start on a configuration that cannot work, and says everything that is wrong', async () => {
    const fault = async (stanza: Record<string, string>): Promise<string> => {
      await changeSeal(cluster, plugin, stanza);
      const error: unknown = await cluster.start(0).catch((thrown: unknown) => thrown);
      return String((error as { hint?: string }).hint);
    };
    expect(await fault({ lib: 'softhsm.so', token_label: 'hsm-a', key_lable: 'seal' })).toContain(
      'seal configuration: unknown key "key_lable"; lib is not an absolute path; key_label is missing: set it or key_id to select the HSM key; pin_file is missing: set it, pin_env or pin to supply the HSM PIN',
    );
    expect(await fault(oneToken(token(0), { lib: '/nowhere/lib.so' }))).toContain(
      '/nowhere/lib.so: there is no such file',
    );
    expect(await fault(oneToken(token(0), { lib: plugin.path }))).toContain('it is not a library for this machine');
  });
});

describe('a server whose seal is 2 of 3 tokens', () => {
  let cluster: ThrowawayCluster;
  let init: HttpReply;
  /** The third token is behind a library of its own, which can be made to hang. */
  const stanza = (more: Record<string, string> = { encrypt_min: '2' }): Record<string, string> => ({
    ...severalTokens(tokens, 2, { ...HEALTH, token3_lib: slow.lib, timeout: '5', ...more }),
  });
  /** Waits until the running plugin says exactly this of itself. */
  const says = (...lines: readonly string[]): Promise<unknown> =>
    waitUntil(`the plugin says: ${lines.join('; ')}`, () => {
      const found = checkRunningPlugins(plugin.path);
      return (
        found
          .map(toFindingJson)
          .map(({ level, text }) => `${level} ${text.replace(/\d+/, 'N')}`)
          .join() === lines.join()
      );
    });
  const DEGRADED =
    "warning the running plugin (process N) is degraded: the server's stored keys were encrypted without hsm-c/seal";

  const AWAY = 'warning the running plugin (process N) gets no response from hsm-c/seal';

  it('is initialised without one of them, and restarts so', async () => {
    await hsm.takeAway(token(2));
    cluster = await sealedServer(plugin, stanza(), { ...hsm.env, ...slow.env });
    init = await initServer(cluster);
    expect(init.status).toBe(200);
    await waitUnsealed(cluster);
    await says(DEGRADED, AWAY);
    await cluster.kill(0);
    const from = (await logOf(cluster)).length;
    await cluster.start(0);
    await waitUnsealed(cluster);
    await waitForLog(cluster, 'HSM token hsm-c/seal is unavailable: there is no token with label "hsm-c"', from);
    await waitForLog(cluster, '[WARN]  kms.quorate-kms: degraded: encrypted with 2 of 3 tokens (hsm-c/seal:', from);
    // Where all have to take part it opens too, and what it has stored stays as it is.
    await changeSeal(cluster, plugin, stanza({}));
    await cluster.restart(0);
    await waitUnsealed(cluster);
    await waitForLog(cluster, 'post-unseal upgrade seal keys failed', from);
    await waitForLog(cluster, 'encryption needs 3 of 3 tokens, 2 responded (hsm-c/seal: there is no token', from);
    await refusesRotation(cluster, init.body, 'encryption needs 3 of 3 tokens, 2 responded (hsm-c/seal:');
    await changeSeal(cluster, plugin, stanza());
  });

  it('stays sealed with one of three, and says why', async () => {
    await cluster.kill(0);
    await hsm.takeAway(token(1));
    const from = (await logOf(cluster)).length;
    await cluster.start(0);
    await waitForLog(
      cluster,
      'decryption needs 2 of 3 tokens, 1 responded (hsm-b/seal: there is no token with label "hsm-b"; hsm-c/seal: the stored data has no share for this HSM token)',
      from,
    );
    expect(await unsealed(cluster)).toBe(false);
  });

  it('opens when one comes back under the running server, and notices the other', async () => {
    await hsm.putBack(token(1));
    await waitUnsealed(cluster);
    const from = (await logOf(cluster)).length;
    await says(DEGRADED, AWAY);
    await hsm.putBack(token(2));
    await waitForLog(cluster, 'HSM token hsm-c/seal is available again', from);
    await waitForLog(
      cluster,
      "degraded: all HSM tokens are available, but the server's stored keys were encrypted without",
      from,
    );
    await says(DEGRADED);
    const env = { ...hsm.env, ...slow.env };
    // The checksums of this snapshot are encrypted with all three, what is stored is not.
    expect(await snapshotVerdict(cluster, String(at(init.body, 'root_token')), env)).toMatchObject([
      5,
      { snapshots: [{ blobs: 2, without: ['hsm-c'] }], onlyConfiguredKeys: true },
    ]);
    const config = join(cluster.peers[0]?.folder ?? '', 'server.hcl');
    const ended = await quorate(['hsm', 'doctor', config], { cwd: hsm.folder, env });
    expect([ended.status, ended.stdout]).toEqual([
      0,
      expect.stringMatching(/the running plugin \(process \d+\)\s+is degraded/) as unknown,
    ]);
    // Two of three are there, but one of them has no share.
    await hsm.takeAway(token(1));
    const cwd = cluster.peers[0]?.folder ?? '';
    const sealing = await quorate(['hsm', 'doctor', 'server.hcl'], { cwd, env });
    await hsm.putBack(token(1));
    expect([sealing.status, sealing.stdout]).toEqual([
      5,
      expect.stringMatching(/ERROR +stored keys: [^]*The server would fail to start or to unseal/) as unknown,
    ]);
  });

  it('goes on without one whose library hangs in the middle, and leaves no plugin then when it is killed', async () => {
    await cluster.restart(0);
    await waitUnsealed(cluster);
    await says('ok the running plugin (process N) can use all HSM tokens');
    const from = (await logOf(cluster)).length;
    slow.hang();
    try {
      const why = 'hsm-c/seal: no response within 5 s: the PKCS#11 library is hanging';
      await waitForLog(cluster, `degraded: encrypted with 2 of 3 tokens (${why}`, from);
      expect(await unsealed(cluster)).toBe(true);
      const pid = await waitUntil('the plugin runs', pluginPid);
      await cluster.kill(0, 'SIGKILL');
      await waitUntil('the plugin has ended too', () => !isRunning(pid));
    } finally {
      slow.goOn();
    }
  });

  it('goes over to 1 of 2 by its stanza, and can do without the token that left', async () => {
    await changeSeal(cluster, plugin, severalTokens(tokens.slice(0, 2), 1, HEALTH));
    const from = (await logOf(cluster)).length;
    await cluster.start(0);
    await waitUnsealed(cluster);
    await waitForLog(cluster, 'upgrading stored keys', from);
    await cluster.kill(0);
    await hsm.takeAway(token(0));
    await hsm.takeAway(token(2));
    await cluster.start(0);
    await waitUnsealed(cluster);
    await hsm.putBack(token(0));
    await hsm.putBack(token(2));
  });
});
