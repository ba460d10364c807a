// Servers: openbao, vault, vault-1.21
import { execFile } from 'node:child_process';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { beforeAll, describe, expect, it } from 'vitest';
import { initScriptText, peersOf, prepareCeremony } from '../support/ceremony.ts';
import {
  callPeer,
  freshCluster,
  initialisedCluster,
  leaderIndex,
  type LiveCluster,
  startAll,
  temporaryFolder,
  unsealAll,
  waitForAll,
  waitForVoters,
} from '../support/cluster.ts';
import { eventsOf, expectComplete } from '../support/completion.ts';
import { madeUpCustodians } from '../support/custodians.ts';
import { codeOf } from '../support/errors.ts';
import { at } from '../support/http.ts';
import { describeOn } from '../support/only-on.ts';
import { quorate } from '../support/quorate.ts';
import { ceremonyToken, quorumCeremony, rootAccessors } from '../support/quorum.ts';
import { rosterOf } from '../support/quorum-ceremony.ts';
import { expectServing, readCommands, readSection } from '../support/recovery-page.ts';
import { planOf } from '../support/root-token.ts';
import { leader } from '../support/rotation-faults.ts';
import { shareFiles } from '../support/sealed.ts';
import { SERVER, serverBinary } from '../support/server.ts';
import { waitUntil } from '../support/wait.ts';

describe('when all root tokens are gone (L10)', () => {
  let live: LiveCluster;
  /** Of the login that the shipped init script leaves. */
  let token: string;

  beforeAll(async () => {
    live = await initialisedCluster({ voters: true });
    await ceremonyToken(live);
    const body = { policies: ['ceremony'], ttl: '1h' };
    const made = await callPeer(live.cluster, 0, 'POST', 'auth/token/create-orphan', { token: live.rootToken, body });
    token = String(at(made.body, 'auth', 'client_token'));
    await callPeer(live.cluster, 0, 'POST', 'auth/token/revoke-self', { token: live.rootToken });
  });

  it('the ceremony login that is shipped leads back in, and leaves none again', async () => {
    const script = planOf('way-back');
    const ceremony = await quorumCeremony({
      peers: peersOf(live.cluster),
      token,
      script,
      givers: live.shares.slice(0, 2),
      setting: { roster: rosterOf(live) },
    });
    await ceremony.start();
    expect(await rootAccessors({ ...live, rootToken: token })).toHaveLength(0);
    const written = await callPeer(live.cluster, 0, 'GET', 'sys/policies/acl/way-back', { token });
    expect(written.status).toBe(200);
  });

  it('and without that login, the commands of the manual make one from the shares without any token', async () => {
    const { cluster } = live;
    const section = readSection('No root token is left');
    const active = await leader(live);
    const attempt = await callPeer(cluster, active, 'GET', 'sys/generate-root/attempt');
    expect(attempt.status).toBe({ 'openbao': 405, 'vault': 403, 'vault-1.21': 200 }[SERVER]);
    const changeConfig = async (index: number, change: (text: string) => string): Promise<void> => {
      const file = join(cluster.peers[index]?.folder ?? '', 'server.hcl');
      await writeFile(file, change(await readFile(file, 'utf8')));
    };
    let asked = active;
    if (SERVER === 'openbao') {
      const [flag = ''] = /disable_unauthed_generate_root_endpoints = \w+/.exec(section) ?? [];
      asked = (active + 1) % 3;
      await changeConfig(asked, (text) => text.replace('listener "tcp" {', `listener "tcp" {\n  ${flag}`));
      await cluster.restart(asked);
      await unsealAll(live);
    } else if (SERVER === 'vault') {
      const [setting = ''] = /enable_unauthenticated_access = \[.*?\]/.exec(section) ?? [];
      await changeConfig(active, (text) => `${setting}\n${text}`);
      await cluster.kill(active, 'SIGHUP');
    }
    await waitUntil(
      'the endpoint is open',
      async () => (await callPeer(cluster, asked, 'GET', 'sys/generate-root/attempt')).status === 200,
    );
    const [start = '', give = '', decode = ''] = section.split('```')[3]?.replace('sh\n', '').split('\n\n') ?? [];
    const { address = '' } = cluster.peers[asked] ?? {};
    const typed = async (command: string, values: Readonly<Record<string, string>> = {}): Promise<unknown> => {
      const here = command
        .replace('https://vault-1.example:8200', address)
        .replace('ca.pem', live.cluster.caFile)
        .replace('quorate custodian decrypt alice-example.pgp', 'printf %s "$SHARE"')
        .replaceAll(/"([A-Z_]+)"/g, (whole, name: string) =>
          values[name] === undefined ? whole : `"${values[name]}"`,
        );
      const env = { ...process.env, SHARE: values['SHARE'] };
      return JSON.parse((await promisify(execFile)('sh', ['-c', here], { env })).stdout) as unknown;
    };
    const started = await typed(start);
    const NONCE = String(at(started, 'nonce'));
    let given: unknown;
    for (const SHARE of live.shares.slice(0, 2)) given = await typed(give, { NONCE, SHARE });
    const ENCODED_TOKEN = String(at(given, 'encoded_token'));
    const decoded = await typed(decode, { ENCODED_TOKEN, OTP: String(at(started, 'otp')) });
    const rootToken = String(at(decoded, 'data', 'token'));
    expect(await rootAccessors({ ...live, rootToken })).toHaveLength(1);
  });
});

describe('two inits at once (L8)', () => {
  const STOPS = ['cluster-mismatch', 'preflight-failed', 'init-reply-lost', 'not-ready', 'already-initialised'];

  /** A peer that refused the shares of one init had taken one of the other too: such a set opens nothing. */
  async function expectMixed(refused = '', other = ''): Promise<void> {
    const others = await eventsOf(other);
    const mixed = (await eventsOf(refused)).filter(
      (one) =>
        one.event === 'share.refused' &&
        one.reason === 'shares-wrong' &&
        others.some((its) => its.event === 'share.accepted' && its.peer === one.peer),
    );
    expect(mixed).not.toEqual([]);
  }

  it('never both complete: the peers are compared before anything depends on them', async () => {
    const crew = await madeUpCustodians('Alice', 'Bo', 'Erin');
    const cluster = await freshCluster({ peers: 2 });
    const ceremonies = await Promise.all(
      [peersOf(cluster), peersOf(cluster).toReversed()].map(async (peers) =>
        prepareCeremony({ folder: await temporaryFolder(), peers, crew, script: initScriptText(crew) }),
      ),
    );
    const codes = await Promise.all(ceremonies.map((ceremony) => codeOf(ceremony.start())));
    const done = codes.filter((code) => code === 'nothing was thrown');
    expect(done.length, codes.join(', ')).toBeLessThanOrEqual(1);
    for (const [index, code] of codes.entries()) {
      if (code === 'nothing was thrown') continue;
      if (code === 'shares-wrong') await expectMixed(ceremonies[index]?.folder, ceremonies[1 - index]?.folder);
      else expect(STOPS).toContain(code);
    }
    // Whoever wiped the peer that went its own way goes on with the first ceremony.
    if (done.length > 0) return;
    await cluster.kill(1);
    await cluster.wipe(1);
    await cluster.start(1);
    await ceremonies[0]?.resume();
    await expectComplete(cluster, crew, ceremonies[0]?.folder ?? '');
  });
});

describeOn('openbao')('audit stanzas that differ (L11)', () => {
  it('leave nobody to lead after a fail-over: quorate says so, changes nothing, and works once they are the same', async () => {
    const live = await initialisedCluster({ peers: 3, voters: true });
    const token = await ceremonyToken(live);
    const leader = (await leaderIndex(live.cluster)) ?? 0;
    const others = [0, 1, 2].filter((index) => index !== leader);
    const stanzas = async (from: string, to: string): Promise<void> => {
      for (const index of others) {
        const file = join(live.cluster.peers[index]?.folder ?? '', 'server.hcl');
        await writeFile(file, (await readFile(file, 'utf8')).replace(from, to));
        await live.cluster.restart(index);
      }
      await unsealAll(live);
    };
    await stanzas('file_path = "audit.log"', 'file_path = "other.log"');
    await live.cluster.kill(leader);
    const ceremony = await quorumCeremony({
      peers: peersOf(live.cluster),
      token,
      script: planOf('after-fail-over'),
      givers: [],
      setting: { roster: rosterOf(live) },
    });
    const code = await codeOf(ceremony.start());
    expect(['preflight-failed', 'not-ready', 'server-unreachable', 'sealed']).toContain(code);
    expect(ceremony.asked).toEqual([]);
    await live.cluster.start(leader);
    await stanzas('file_path = "other.log"', 'file_path = "audit.log"');
    await waitUntil('a peer leads again', () => leaderIndex(live.cluster));
    const again = await quorumCeremony({
      peers: peersOf(live.cluster),
      token,
      script: planOf('after-fail-over'),
      givers: live.shares.slice(0, 2),
      setting: { roster: rosterOf(live) },
    });
    await again.start();
  });
});

it('a server that lost its disk joins again with the commands of the manual', async () => {
  const live = await initialisedCluster({ peers: 3, voters: true });
  const { cluster } = live;
  const folder = await temporaryFolder();
  await cluster.stop();
  await cluster.wipe(2);
  const config = join(cluster.peers[2]?.folder ?? '', 'server.hcl');
  await writeFile(config, (await readFile(config, 'utf8')).replaceAll(/ {2}retry_join \{[^}]*\}\n/g, ''));
  await startAll(cluster);
  const given = ['--config', cluster.configFile, ...(await shareFiles(folder, live.shares.slice(0, 2)))];
  const [others = '', joins = '', last = ''] =
    readSection('A server lost its disk').split('```')[1]?.split('\n').slice(1) ?? [];
  const words = (line: string): string[] => line.replace(/ #.*/, '').split(' ').slice(1);

  const first = await quorate([...words(others), ...given], { cwd: folder });
  expect(`${first.stdout}${first.stderr}`).toContain('peer-3');
  const active = cluster.peers[await leader(live)]?.address ?? '';
  const here = joins
    .replace('https://vault-1.example:8200', cluster.peers[2]?.address ?? '')
    .replace('https://vault-2.example:8200', active)
    .replaceAll('ca.pem', cluster.caFile);
  await promisify(execFile)(await serverBinary(), words(here), { env: { HOME: folder } });
  const opened = await quorate([...words(last.replace('vault-1', 'peer-3')), ...given], { cwd: folder });
  expect(opened.status, opened.stderr).toBe(0);
  await waitForAll(cluster, 'is unsealed', (status) => status['sealed'] === false);
  await waitForVoters(live);
  await expectServing(live);
});

it('the only disk that is left of three leads again with the peers.json of the manual', async () => {
  const live = await initialisedCluster({ peers: 3, voters: true });
  const { cluster } = live;
  const cwd = await temporaryFolder();
  const run = (...args: readonly string[]): ReturnType<typeof quorate> =>
    quorate([...args, '--config', cluster.configFile], { cwd });
  const shares = await shareFiles(cwd, live.shares.slice(0, 2));
  for (const index of [0, 2]) {
    await cluster.kill(index);
    await cluster.wipe(index);
  }
  await waitUntil('the status names the section', async () =>
    (await run('status', '--format', 'json')).stdout.includes('Raft has lost its quorum'),
  );

  await cluster.kill(1);
  const section = readSection('Raft has lost its quorum');
  const { name = '', folder = '', clusterPort = 0 } = cluster.peers[1] ?? {};
  const [, json = ''] = /```json\n(.*?)```/s.exec(section) ?? [];
  const own = json.replace('vault-2.example:8201', `127.0.0.1:${clusterPort}`).replace('vault-2', name);
  await writeFile(join(folder, 'data', 'raft', 'peers.json'), own);
  await cluster.start(1);
  const [unseal = []] = readCommands(section, { 'vault-2': name });
  expect((await run(...unseal, ...shares)).status).toBe(0);
  await expectServing(live);
});
