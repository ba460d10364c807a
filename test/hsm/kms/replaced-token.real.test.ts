// Servers: openbao (the free edition of Vault has no HSM seals)
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeAll, describe, expect, it } from 'vitest';
import { checkRunningPlugins } from '../../../src/hsm/check-plugin.ts';
import type { KmsPluginClient } from '../../../src/hsm/kms/plugin-client.ts';
import type { InstalledPlugin } from '../../../src/hsm/kms/install.ts';
import { encodeSetConfigRequest } from '../../../src/hsm/kms/protobuf-messages.ts';
import type { ThrowawayCluster } from '../../../src/local-cluster/cluster.ts';
import { parseProcessTitle } from '../../../src/hsm/kms/process-title.ts';
import { callPeer, temporaryFolder } from '../../support/cluster.ts';
import { at, type HttpReply } from '../../support/http.ts';
import {
  endPlugins,
  initServer,
  installed,
  launched,
  logOf,
  oneToken,
  sealedServer,
  sealTokens,
  severalTokens,
  slowLibrary,
  snapshotVerdict,
  type Stanza,
  waitForLog,
  waitUnsealed,
} from '../../support/kms.ts';
import { expectServing } from '../../support/recovery-page.ts';
import { softHsm, type SoftHsm, type SoftToken } from '../../support/softhsm.ts';
import { waitUntil } from '../../support/wait.ts';
import { toFindingJson } from '../../../src/core/diagnostic-finding.ts';

/* Names that stay while what they name is another: an HSM that was replaced, a key that was made again, one token twice. */

const ROOT_KEY = new TextEncoder().encode('the root key, 32 bytes of it ...');
/** As the server stores it: the same key in a list. */
const STORED_KEYS = new TextEncoder().encode(JSON.stringify([Buffer.from(ROOT_KEY).toString('base64')]));
const PROBE = new TextEncoder().encode('a');

let program: InstalledPlugin;
beforeAll(async () => {
  program = await installed();
});

afterEach(endPlugins);

/** Another token of the same name, with another key of the same name, in the place of one that is gone. */
async function replace(hsm: SoftHsm, old: SoftToken): Promise<SoftToken> {
  await hsm.takeAway(old);
  const made = await hsm.addToken(old.label, { pin: old.pin });
  await hsm.addKey(made, 'AES:32', 'seal', '01', '--sensitive');
  return made;
}

/** What the running plugin says of its seal. */
function stateOf(plugin: InstalledPlugin): readonly string[] {
  return checkRunningPlugins(plugin.path)
    .map(toFindingJson)
    .map(({ level, text }) => `${level} ${text.replace(/\d+/, 'N')}`);
}
const HEALTHY = ['ok the running plugin (process N) can use all HSM tokens'];
const WITHOUT_C = [
  "warning the running plugin (process N) is degraded: the server's stored keys were encrypted without hsm-c/seal",
];

describe('a server of which an HSM is replaced by another of the same name', () => {
  let hsm: SoftHsm;
  let tokens: readonly [SoftToken, SoftToken, SoftToken];
  let replaced: SoftToken;
  let cluster: ThrowawayCluster;
  let init: unknown;
  const rootToken = (): string => String(at(init, 'root_token'));

  const needed = (): Promise<unknown> => snapshotVerdict(cluster, rootToken(), hsm.env);

  it('notices it while it runs: what it has stored the new one cannot decrypt', async () => {
    hsm = await softHsm();
    tokens = (await sealTokens(hsm, 'hsm-a', 'hsm-b', 'hsm-c')) as [SoftToken, SoftToken, SoftToken];
    const often = { health_check_interval: '1s', health_check_interval_unhealthy: '1s' };
    cluster = await sealedServer(program, severalTokens(tokens, 2, often), hsm.env);
    init = (await initServer(cluster)).body;
    await waitUnsealed(cluster);
    const from = (await logOf(cluster)).length;
    replaced = await replace(hsm, tokens[2]);
    await waitForLog(
      cluster,
      "degraded: all HSM tokens are available, but the server's stored keys were encrypted without hsm-c/seal (the token or its key was replaced)",
      from,
    );
    expect(stateOf(program)).toEqual(WITHOUT_C);
    expect(await needed()).toMatchObject([5, { onlyConfiguredKeys: false, unseen: [] }]);
  });

  it('encrypts again at its next start, although it has not seen the one that is there then before', async () => {
    await cluster.kill(0);
    const { serial } = await replace(hsm, replaced);
    const from = (await logOf(cluster)).length;
    await cluster.start(0);
    await waitUnsealed(cluster);
    const log = await waitForLog(cluster, 'no longer degraded', from);
    expect(log).toContain(
      `the HSM key cannot decrypt the server's stored data: this token has the serial number ${serial}, but the token that encrypted the data had ${tokens[2].serial}`,
    );
    expect(log).toMatch(
      /degraded: the server's stored keys were encrypted without hsm-c[^]*upgrading recovery key[^]*upgrading stored keys/,
    );
    await waitUntil('no token is missing', () => stateOf(program).join() === HEALTHY.join());
    expect(await needed()).toMatchObject([0, { onlyConfiguredKeys: true, unseen: [] }]);
  });

  it('does so once, and not again at each start', async () => {
    await cluster.kill(0);
    const from = (await logOf(cluster)).length;
    await cluster.start(0);
    await waitUnsealed(cluster);
    expect(await logOf(cluster, from)).not.toMatch(/upgrading (stored|recovery) key|degraded/);
  });

  it('does without another one then, and its recovery key too', async () => {
    await cluster.kill(0);
    await hsm.takeAway(tokens[0]);
    await cluster.start(0);
    await waitUnsealed(cluster);
    const ask = (path: string, body: object): Promise<HttpReply> =>
      callPeer(cluster, 0, 'PUT', `sys/generate-root-token/${path}`, { token: rootToken(), body });
    const attempt = await waitUntil('a leader answers', async () => {
      const reply = await ask('attempt', {});
      return reply.status === 200 && reply.body;
    });
    const done = await ask('update', { nonce: at(attempt, 'data', 'nonce'), key: at(init, 'recovery_keys', 0) });
    expect([done.status, at(done.body, 'data', 'complete')]).toEqual([200, true]);
    await expectServing({ cluster, rootToken: rootToken() });
    await cluster.stop();
  });
});

describe('the plugin', () => {
  let hsm: SoftHsm;
  let tokens: SoftToken[];
  beforeAll(async () => {
    hsm = await softHsm();
    tokens = await sealTokens(hsm, 'hsm-a', 'hsm-b', 'hsm-c');
  });
  const c = (): SoftToken => tokens[2]!;
  const started = (more: Record<string, string> = {}): Promise<KmsPluginClient> =>
    launched(program, hsm.env, severalTokens(tokens, 2, more));
  /** What it says of itself that the server has stored something without. */
  const missing = async ({ pid = 0 }: KmsPluginClient): Promise<readonly string[] | undefined> =>
    parseProcessTitle(await readFile(`/proc/${pid}/cmdline`, 'utf8'), program.path)?.missing;
  const without = async (token: SoftToken, work: () => Promise<void>): Promise<void> => {
    await hsm.takeAway(token);
    try {
      await work();
    } finally {
      await hsm.putBack(token);
    }
  };

  it('has the server encrypt again when a key was made again under its name and id', async () => {
    const first = await started();
    const old = await first.encrypt(STORED_KEYS);
    await first.stop();
    const login = ['--token-label', 'hsm-c', '--login', '--pin', c().pin];
    await hsm.tool(...login, '--delete-object', '--type', 'secrkey', '--label', 'seal');
    await hsm.addKey(c(), 'AES:32', 'seal', '01', '--sensitive');

    const plugin = await started();
    expect(await plugin.decrypt(old)).toEqual(STORED_KEYS);
    // As the server does after it has unsealed.
    await plugin.encrypt(PROBE);
    expect(await plugin.keyId()).not.toBe(old.keyId);
    expect(await missing(plugin)).toEqual(['hsm-c/seal']);
    await plugin.encrypt(ROOT_KEY);
    expect(await plugin.keyId()).not.toBe(old.keyId);
    const made = await plugin.encrypt(STORED_KEYS);
    expect(await plugin.keyId()).toBe(made.keyId);
    expect(await missing(plugin)).toEqual([]);
    await plugin.stop();
  });

  it('has nothing re-encrypted without a token that is away', async () => {
    const first = await started({ encrypt_min: '2' });
    const whole = await first.encrypt(STORED_KEYS);
    await first.stop();
    await without(c(), async () => {
      const plugin = await started({ encrypt_min: '2' });
      await plugin.decrypt(whole);
      expect((await plugin.encrypt(PROBE)).keyId).not.toBe(whole.keyId);
      expect(await plugin.keyId()).toBe(whole.keyId);
      await plugin.stop();
    });
  });

  it('is degraded until each of the two things that the server stores is encrypted with all tokens', async () => {
    const plugin = await started({ encrypt_min: '2' });
    await without(c(), async () => {
      await plugin.encrypt(ROOT_KEY);
      await plugin.encrypt(STORED_KEYS);
    });
    await waitUntil('the token answers again', async () => {
      await plugin.encrypt(PROBE);
      return plugin.log.some(({ message }) => message === 'HSM token hsm-c/seal is available again');
    });
    // A snapshot's checksums, and what a peer that joins is asked, change nothing.
    const others = [`${'0'.repeat(64)}  state.bin\n`, '24 bytes for one to join'];
    for (const other of others) await plugin.encrypt(new TextEncoder().encode(other));
    await plugin.encrypt(STORED_KEYS);
    const degraded = await missing(plugin);
    await plugin.encrypt(ROOT_KEY);
    expect([degraded, await missing(plugin)]).toEqual([['hsm-c/seal'], []]);
    await plugin.stop();
  });

  it('says of one seal what it said before another was configured', async () => {
    const plugin = await started({ encrypt_min: '2' });
    await without(c(), async () => {
      await plugin.encrypt(STORED_KEYS);
    });
    await plugin.encrypt(PROBE);
    await plugin.setConfig(oneToken(tokens[0]!));
    await plugin.encrypt(PROBE);
    expect(await missing(plugin)).toEqual(['hsm-c/seal']);
    await plugin.stop();
  });

  it('is not initialised without a token that it needs, however long the server has been running', async () => {
    // The process that has launched it.
    await waitUntil('this one is old', () => process.uptime() > 6);
    await without(c(), async () => {
      const plugin = await started();
      await expect(plugin.init()).rejects.toMatchObject({
        message: expect.stringContaining('encryption needs 3 of 3 tokens, 2 responded (hsm-c/seal:') as string,
      });
      await plugin.stop();
    });
  });

  it('encrypts nothing where one token would hold two shares, and says so at its start', async () => {
    const { serial, pin } = tokens[0]!;
    const twice = { token3_token_label: '', token3_serial: serial, token3_pin: pin };
    const plugin = await started(twice);
    const why = `hsm-a/seal and serial ${serial}/seal are the same token (serial number ${serial})`;
    const refused = { message: expect.stringContaining(why) as string };
    await expect(plugin.init()).rejects.toMatchObject(refused);
    await expect(plugin.encrypt(ROOT_KEY)).rejects.toMatchObject(refused);
    await waitUntil('its log says so', () =>
      plugin.log.some((one) => one.level === 'error' && one.message.includes(why)),
    );
    await plugin.stop();
  });

  it('takes several configurations at once, and keeps what a library needs that hangs while it is loaded', async () => {
    const slow = await slowLibrary();
    const env = { ...hsm.env, ...slow.env, TMPDIR: await temporaryFolder() };
    const plugin = await launched(program, env);
    const addons = async (): Promise<number> => {
      const [folder = ''] = await readdir(env.TMPDIR);
      return (await readdir(join(env.TMPDIR, folder))).filter((name) => name.endsWith('.node')).length;
    };
    const configure = (stanza: Stanza): Promise<unknown> =>
      plugin.call('/pb.Wrapper/SetConfig', encodeSetConfigRequest(stanza));
    await Promise.all([1, 2, 3].map(() => configure(oneToken(tokens[0]!))));
    expect(await addons()).toBe(0);
    slow.hang();
    try {
      await plugin.setConfig(severalTokens(tokens, 2, { token3_lib: slow.lib, encrypt_min: '2', timeout: '1' }));
      expect(await addons()).toBeGreaterThan(0);
    } finally {
      slow.goOn();
    }
    const whole = await waitUntil('all three answer', async () => {
      const blob = await plugin.encrypt(ROOT_KEY);
      return blob.keyId.includes('hsm-c') && blob;
    });
    expect(await plugin.decrypt(whole)).toEqual(ROOT_KEY);
    await plugin.stop();
  });
});
