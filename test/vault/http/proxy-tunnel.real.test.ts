import { once } from 'node:events';
import { readFile, writeFile } from 'node:fs/promises';
import { type AddressInfo, connect, createServer, type Server } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { createServer as createTlsServer } from 'node:tls';
import { describe, expect, it } from 'vitest';
import { renderYaml } from '../../../src/core/documents/yaml.ts';
import { PEER_FILES } from '../../../src/local-cluster/cluster-files.ts';
import { reserveFreePorts } from '../../../src/local-cluster/ports.ts';
import { parseServerAddress } from '../../../src/vault/http/address.ts';
import { parseProxyUrl } from '../../../src/vault/http/proxy.ts';
import { openProxyTunnel } from '../../../src/vault/http/proxy-tunnel.ts';
import { atEnd } from '../../support/at-end.ts';
import { reseal, sharedCluster, temporaryFolder } from '../../support/cluster.ts';
import { codeOf } from '../../support/errors.ts';
import { startForwardProxy } from '../../support/forward-proxy.ts';
import { listen, SEAL_STATUS } from '../../support/listener.ts';
import { type Ended, quorate } from '../../support/quorate.ts';
import { OPEN, shareFiles, standings } from '../../support/sealed.ts';

const LOGIN = { user: 'alice', password: 'Zk3canary9Qw' };

const live = sharedCluster({ peers: 1 });
const peerPort = (): string => new URL(live().cluster.peers[0]?.address ?? '').port;

const servers: Server[] = [];
atEnd(() => {
  for (const server of servers.splice(0)) server.close();
});

async function serve(server: Server): Promise<number> {
  servers.push(server.listen(0, '127.0.0.1'));
  await once(server, 'listening');
  return (server.address() as AddressInfo).port;
}

/** Runs a command in a new folder, with the cluster's address and CA in the environment. Returns all its output. */
async function run(
  args: readonly string[],
  env: Record<string, string>,
  cwd?: string,
): Promise<Ended & { text: string }> {
  const server = { VAULT_ADDR: `https://localhost:${peerPort()}`, VAULT_CACERT: live().cluster.caFile };
  const ended = await quorate(args, { cwd: cwd ?? (await temporaryFolder()), env: { ...server, ...env } });
  const text = `${ended.stdout} ${ended.stderr}`.replaceAll(/\s+/g, ' ');
  expect(text).not.toContain(LOGIN.password);
  return { ...ended, text };
}

async function describeCluster(proxy: string): Promise<string> {
  const folder = await temporaryFolder();
  const peers = [{ name: 'vault-1', address: `https://localhost:${peerPort()}` }];
  await writeFile(join(folder, 'quorate.yaml'), renderYaml({ clusters: { prod: { peers, proxy } } }));
  return folder;
}

describe.each(['http', 'socks5'] as const)('a %s proxy', (scheme) => {
  const urlOf = (port: number, password?: string): string =>
    `${scheme}://${password === undefined ? '' : `${LOGIN.user}:${password}@`}127.0.0.1:${port}`;

  it('carries an unseal, and resolves the host name', async () => {
    const proxy = await startForwardProxy(scheme);
    const folder = await describeCluster(urlOf(proxy.port));
    await reseal(live());
    const shares = await shareFiles(folder, live().shares.slice(0, live().threshold));
    const { status, text } = await run(['unseal', ...shares], {}, folder);
    expect(status, text).toBe(0);
    expect(await standings(live())).toEqual([OPEN]);
    expect(await proxy.countTunnels(`localhost:${peerPort()}`)).toBeGreaterThan(0);
  });

  it('asks for credentials, which the hint then supplies', async () => {
    const proxy = await startForwardProxy(scheme, LOGIN);
    const folder = await describeCluster(urlOf(proxy.port));
    const without = await run(['status'], {}, folder);
    const [, variable = '', template = ''] = /Set (\w+) to (\S+)\./.exec(without.text) ?? [];
    const withPassword = (password: string): ReturnType<typeof run> =>
      run(['status'], { [variable]: template.replace('USER:PASSWORD', `${LOGIN.user}:${password}`) }, folder);
    expect((await withPassword(`${LOGIN.password}x`)).text).toContain('rejected the user name or password');
    expect((await withPassword(LOGIN.password)).status).toBe(0);
    expect((await run(['unseal'], {}, folder)).text).toContain(`Set ${variable} to`);
  });

  it('does not weaken the check of the certificate', async () => {
    const env = { VAULT_PROXY_ADDR: urlOf((await startForwardProxy(scheme)).port) };
    for (const wrong of [{ VAULT_TLS_SERVER_NAME: 'other.test' }, { VAULT_CACERT: '' }]) {
      expect((await run(['status', '--format', 'json'], { ...env, ...wrong })).stdout).toContain('server-identity');
    }
    expect((await run(['status', '--format', 'json', '--pin', '0'.repeat(64)], env)).stdout).toContain(
      'server-identity',
    );
  });

  it('carries plain http', async () => {
    const proxy = await startForwardProxy(scheme);
    const { address } = await listen((_seen, reply) => {
      reply(200, { ...SEAL_STATUS, sealed: true, standby: true });
    });
    const { text } = await run(['status'], { VAULT_ADDR: address, BAO_PROXY_ADDR: urlOf(proxy.port) });
    expect(text).toContain(`${new URL(address).host} sealed`);
    expect(await proxy.countTunnels(new URL(address).host)).toBeGreaterThan(0);
  });

  it('is not bypassed when it is down', async () => {
    const [port = 0] = await reserveFreePorts(1);
    const env = { VAULT_PROXY_ADDR: urlOf(port, LOGIN.password) };
    const { status, text } = await run(['status'], env);
    expect(text).toContain(`the proxy ${urlOf(port)} is unreachable`);
    expect(status).toBe(3);
    expect((await run(['status'], env, await describeCluster('none'))).status).toBe(0);
  });

  it('reports a server that it cannot reach', async () => {
    const proxy = await startForwardProxy(scheme);
    const [port = 0] = await reserveFreePorts(1);
    const env = { VAULT_ADDR: `https://127.0.0.1:${port}`, VAULT_PROXY_ADDR: urlOf(proxy.port) };
    expect((await run(['status'], env)).text).toContain(`did not connect to 127.0.0.1:${port}`);
  });

  it('is named when a tunnel breaks', async () => {
    const url = urlOf((await startForwardProxy(scheme)).port);
    const port = await serve(createServer((socket) => socket.once('data', () => socket.destroy())));
    for (const protocol of ['http', 'https']) {
      const env = { VAULT_ADDR: `${protocol}://127.0.0.1:${port}`, VAULT_PROXY_ADDR: url };
      expect((await run(['status'], env)).text).toContain(`through the proxy ${url}`);
    }
  });

  it('times out and is cancelled when it does not answer', async () => {
    const port = await serve(createServer((socket) => socket.on('error', () => undefined).resume()));
    const options = {
      peerName: 'peer',
      address: parseServerAddress('https://127.0.0.1:8200'),
      proxy: parseProxyUrl(urlOf(port), 'VARIABLE'),
      proxyContext: undefined,
    };
    expect(await codeOf(openProxyTunnel({ ...options, timeoutMs: 200 }, undefined))).toBe('server-timeout');
    for (const cancel of [AbortSignal.abort(), AbortSignal.timeout(200)]) {
      expect(await codeOf(openProxyTunnel({ ...options, timeoutMs: 600_000 }, cancel))).toBe('cancelled');
    }
  });
});

it('verifies an https proxy before it sends the password', async () => {
  const proxy = await startForwardProxy('http', LOGIN);
  const read = (name: string): Promise<Buffer> => readFile(join(live().cluster.peers[0]?.folder ?? '', name));
  const identity = { cert: await read(PEER_FILES.certificate), key: await read(PEER_FILES.key) };
  const port = await serve(
    createTlsServer(identity, (client) => pipeline(client, connect(proxy.port, '127.0.0.1'), client, () => undefined)),
  );
  const env = { VAULT_PROXY_ADDR: `https://${LOGIN.user}:${LOGIN.password}@127.0.0.1:${port}` };
  expect((await run(['status'], { ...env, VAULT_CACERT: '' })).text).toContain('has a certificate that is not trusted');
  expect(await proxy.countTunnels('localhost')).toBe(0);
  expect((await run(['status'], env)).status).toBe(0);
  expect(await proxy.countTunnels('localhost')).toBeGreaterThan(0);
});

it('does not read the variable for a cluster without a proxy', async () => {
  const env = { VAULT_PROXY_ADDR: 'socks4://127.0.0.1:1080' };
  expect((await run(['status'], env)).status).toBe(1);
  expect((await run(['status'], env, await describeCluster('none'))).status).toBe(0);
});

it('says that HTTPS_PROXY is not used when a connection fails', async () => {
  const [port = 0] = await reserveFreePorts(1);
  const env = { HTTPS_PROXY: `http://${LOGIN.user}:${LOGIN.password}@127.0.0.1:${port}` };
  const failed = await run(['status'], { ...env, VAULT_ADDR: `https://127.0.0.1:${port}` });
  expect(failed.text).toContain('HTTPS_PROXY is set, but quorate does not use it');
  const direct = await run(['status'], env);
  expect([direct.status, direct.text.includes('HTTPS_PROXY')]).toEqual([0, false]);
});
