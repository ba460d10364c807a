// Servers: openbao, vault, vault-1.21
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { REQUESTS_PER_MINUTE_PER_NODE } from '../../src/edge/quotas.ts';
import { probeTlsHandshake } from '../../src/edge/connection-probes.ts';
import { generateClusterCertificates } from '../../src/local-cluster/certificates.ts';
import { reserveFreePorts } from '../../src/local-cluster/ports.ts';
import { connectPeer } from '../../src/vault/cluster/connect-peer.ts';
import { addressesIn } from '../support/audit.ts';
import { callPeer, leaderIndex, sharedCluster, temporaryFolder } from '../support/cluster.ts';
import { clientOf, type Identity } from '../support/edge-client.ts';
import { putEdgeBefore } from '../support/edge.ts';
import { codeOf } from '../support/errors.ts';
import { at, type HttpOptions, type HttpReply } from '../support/http.ts';
import { mountKv } from '../support/kv.ts';
import { type Ended, errorCode, quorate } from '../support/quorate.ts';
import { waitUntil } from '../support/wait.ts';

describe('the frontend for programs, at layer 7', () => {
  const live = sharedCluster();
  let address: string;
  let caFile: string;
  let folder: string;
  const identities: Identity[] = [];

  beforeAll(async () => {
    folder = await temporaryFolder();
    const { ca, peers } = await generateClusterCertificates(['edge', 'proxy', 'app', 'other', 'third', 'fourth']);
    caFile = join(folder, 'ca.pem');
    await writeFile(caFile, ca);
    for (const { certificate, key } of peers) identities.push({ cert: certificate, key: key.exposeText() });
    const [edge, proxy] = identities;
    await writeFile(join(folder, 'edge.pem'), `${edge?.cert ?? ''}${edge?.key ?? ''}`);
    await writeFile(join(folder, 'proxy.pem'), `${proxy?.cert ?? ''}${proxy?.key ?? ''}`);
    await writeFile(join(folder, 'app.pem'), identities[2]?.cert ?? '');
    await writeFile(join(folder, 'app.key'), identities[2]?.key ?? '', { mode: 0o600 });
    const [port = 0] = await reserveFreePorts(1);
    address = `https://127.0.0.1:${port}`;
    const token = live().rootToken;
    await callPeer(live().cluster, (await leaderIndex(live().cluster)) ?? 0, 'POST', 'sys/auth/cert', {
      ...{ token, body: { type: 'cert' } },
    });
    await callPeer(live().cluster, (await leaderIndex(live().cluster)) ?? 0, 'POST', 'auth/cert/certs/app', {
      ...{ token, body: { certificate: identities[2]?.cert, token_policies: ['default'] } },
    });
    await putEdgeBefore(live(), {
      clients: {
        port,
        'certificate': join(folder, 'edge.pem'),
        'authority': caFile,
        'servers-authority': live().cluster.caFile,
        'proxy-certificate': join(folder, 'proxy.pem'),
        'proxies-authority': caFile,
        'paths': ['kv/data/app/*'],
      },
      networks: [{ network: '127.0.0.0/24', nodes: 2 }],
      limits: { connections: 100, logins: { 'per-node': 4, 'paths': ['auth/cert'] } },
    });
    await waitUntil('the frontend is open', async () => (await ask('GET', 'sys/health')).status === 200);
  });

  interface Who {
    readonly identity?: Identity | undefined;
    readonly from?: string;
    readonly headers?: Readonly<Record<string, string>>;
  }

  const ask = (method: string, path: string, options: HttpOptions = {}, who: Who = {}): Promise<HttpReply> => {
    const { identity = identities[2], from = '127.0.0.5', headers = {} } = who;
    return clientOf(caFile, identity)({ ...options, address, from, method, path, headers });
  };

  it('opens to who shows a certificate, and to nobody else', async () => {
    const asked = clientOf(caFile)({ address, from: '127.0.0.5', path: 'sys/health' });
    await expect(asked).rejects.toThrow();
    const port = Number(new URL(address).port);
    const own = live().cluster.peers[0]?.port ?? 0;
    expect(await probeTlsHandshake('127.0.0.1', port, { asks: true })).toBe('closes');
    expect(await probeTlsHandshake('127.0.0.1', own, { asks: true })).toBe('greets');
    expect((await ask('GET', 'sys/health')).status).toBe(200);
  });

  it("tells the servers the client's address and certificate, whatever the client says of itself", async () => {
    const forged = { 'X-Forwarded-For': '10.9.9.9', 'Client-Cert': `:${Buffer.from('x').toString('base64')}:` };
    const login = await ask('POST', 'auth/cert/login', { body: {} }, { from: '127.0.0.6', headers: forged });
    expect(login.status).toBe(200);
    const token = String(at(login.body, 'auth', 'client_token'));
    expect((await ask('GET', 'auth/token/lookup-self', { token }, { from: '127.0.0.6' })).status).toBe(200);
    expect(await addressesIn(live().cluster, 'auth/cert/login')).toEqual(new Set(['127.0.0.6']));
    const stranger = await ask('POST', 'auth/cert/login', { body: {} }, { identity: identities[3] });
    expect(stranger.status).toBe(400);
  });

  it('lets through what this cluster uses, and says so where it does not', async () => {
    const token = live().rootToken;
    expect((await ask('GET', 'kv/data/app/x', { token })).status).toBe(404);
    for (const path of ['sys/unseal', 'sys/raw/core', 'kv/data/other', 'auth/cert/certs/app', 'sys/hea%6cth']) {
      const { status, body } = await ask('GET', path, { token });
      expect([path, status, at(body, 'errors', 0)]).toEqual([path, 403, 'the edge does not let this path through']);
    }
    for (const path of ['kv/data/app/%2e%2e/other', 'kv/data/app//x', 'kv/data/app/%2E./x']) {
      expect([path, (await ask('GET', path, { token })).status]).toEqual([path, 400]);
    }
  });

  it('lets a program read the metadata of its secrets, and not write them', async () => {
    const token = live().rootToken;
    expect((await ask('GET', 'kv/metadata/app/x', { token })).status).toBe(404);
    const { status, body } = await ask('DELETE', 'kv/metadata/app/x', { token });
    expect([status, at(body, 'errors', 0)]).toEqual([403, 'the edge does not let this path through']);
  });

  const run = (...args: readonly string[]): Promise<Ended> => {
    const tls = { BAO_CACERT: caFile, BAO_CLIENT_CERT: 'app.pem', BAO_CLIENT_KEY: 'app.key' };
    return quorate(args, { cwd: folder, env: { ...tls, BAO_ADDR: address, BAO_TOKEN: live().rootToken } });
  };

  it('shows the active node to quorate status', async () => {
    const { status, stdout, stderr } = await run('status');
    expect([status, stdout], stderr).toEqual([0, expect.stringContaining('active')]);
  });

  it("is named in quorate's errors when it refuses a path", async () => {
    const leader = (await leaderIndex(live().cluster)) ?? 0;
    await mountKv(live(), 'store', leader);
    for (const source of [
      ['--kv', 'store/app'],
      ['--db', 'read'],
      ['--read', 'other/secret'],
    ]) {
      const ended = await run('exec', ...source, '--', 'true');
      const said = ended.stderr.replaceAll(/\s+/g, ' ');
      expect([ended.status, errorCode(ended)], said).toEqual([125, 'edge-refused']);
      expect(said).toMatch(/frontend "clients" refused .* not on its allowlist .* clients\.paths/);
      expect(said).not.toContain('token_bound_cidrs');
    }
    const due = await run('secrets', 'due', 'store');
    expect([due.status, due.stderr.replaceAll(/\s+/g, ' ')]).toEqual([
      5,
      expect.stringContaining("not checked: store/ (the edge's clients frontend refuses its path)"),
    ]);
  });

  it("gives an address outside all networks one node's logins, however many certificates it has", async () => {
    const logIn = async (from: string, identity: number): Promise<unknown> => {
      const { status, body } = await ask(
        'POST',
        'auth/cert/login',
        { body: {} },
        { from, identity: identities[identity] },
      );
      return status === 429 ? at(body, 'errors', 0) : 'admitted';
    };
    const admitted = (count: number): readonly string[] => Array.from({ length: count }, () => 'admitted');
    const answers = async (from: string, certificates: readonly number[]): Promise<readonly unknown[]> => {
      const all: unknown[] = [];
      for (const identity of certificates) all.push(await logIn(from, identity));
      return all;
    };
    const refused = 'too many requests from this address';
    expect(await answers('127.0.1.1', [0, 0, 1, 1, 4])).toEqual([...admitted(4), refused]);
    // Two nodes stand behind each address of this network.
    expect(await answers('127.0.0.40', [0, 0, 1, 1, 4, 4, 5, 5, 5])).toEqual([...admitted(8), refused]);
  });

  it("gives an address outside all networks one node's other requests, and never counts health checks", async () => {
    const send = clientOf(caFile, identities[2]);
    const status = async (path: string): Promise<number> =>
      (await send({ address, from: '127.0.1.2', path, kept: true })).status;
    let admitted = 0;
    while (admitted < 2 * REQUESTS_PER_MINUTE_PER_NODE && (await status('sys/leader')) === 200) admitted += 1;
    // HAProxy estimates a sliding window, so a slow run gets a few more.
    expect(admitted).toBeGreaterThanOrEqual(REQUESTS_PER_MINUTE_PER_NODE);
    expect(admitted).toBeLessThan(2 * REQUESTS_PER_MINUTE_PER_NODE);
    expect(await status('sys/health')).toBe(200);
  });

  it('counts the logins of each certificate, not of each address', async () => {
    const answers: number[] = [];
    for (let count = 0; count < 6; count += 1) {
      answers.push((await ask('POST', 'auth/cert/login', { body: {} }, { from: `127.0.0.${20 + count}` })).status);
    }
    expect(answers.slice(-2)).toEqual([429, 429]);
    expect(answers[0]).toBe(200);
    expect((await ask('POST', 'auth/cert/login', { body: {} }, { identity: identities[3] })).status).toBe(400);
  });

  it('says that no node is active, with an error after which a booting node tries again', async () => {
    await live().cluster.stop();
    await waitUntil('HAProxy has no server left', async () => {
      return at((await ask('GET', 'sys/health')).body, 'errors', 0) === 'the edge finds no active node';
    });
    const files = { clientCertificate: join(folder, 'app.pem'), clientKey: join(folder, 'app.key') };
    const peer = connectPeer({ name: 'edge', address, ca: caFile, ...files });
    expect(await codeOf(peer.sealStatus())).toBe('not-ready');
    peer.close();
  });
});
