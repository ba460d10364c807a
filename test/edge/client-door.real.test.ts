// Servers: openbao, vault, vault-1.21
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { greets } from '../../src/edge/reach.ts';
import { makeCertificates } from '../../src/rehearsal/certificates.ts';
import { freePorts } from '../../src/rehearsal/ports.ts';
import { addressesIn } from '../support/audit.ts';
import { callPeer, leaderIndex, sharedCluster, temporaryFolder } from '../support/cluster.ts';
import { clientOf, type Identity } from '../support/edge-client.ts';
import { putEdgeBefore } from '../support/edge.ts';
import { at, type HttpOptions, type HttpReply } from '../support/http.ts';
import { waitUntil } from '../support/wait.ts';

describe('the door for programs, at layer 7', () => {
  const live = sharedCluster();
  let address: string;
  let caFile: string;
  const identities: Identity[] = [];

  beforeAll(async () => {
    const folder = await temporaryFolder();
    const { ca, peers } = await makeCertificates(['edge', 'proxy', 'app', 'other']);
    caFile = join(folder, 'ca.pem');
    await writeFile(caFile, ca);
    for (const { certificate, key } of peers) identities.push({ cert: certificate, key: key.exposeText() });
    const [edge, proxy] = identities;
    await writeFile(join(folder, 'edge.pem'), `${edge?.cert ?? ''}${edge?.key ?? ''}`);
    await writeFile(join(folder, 'proxy.pem'), `${proxy?.cert ?? ''}${proxy?.key ?? ''}`);
    const [port = 0] = await freePorts(1);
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
      limits: { logins: { 'per-node': 4, 'paths': ['auth/cert'] } },
    });
    await waitUntil('the door is open', async () => (await ask('GET', 'sys/health')).status === 200);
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
    expect(await greets('127.0.0.1', port, { asks: true })).toBe('closes');
    expect(await greets('127.0.0.1', own, { asks: true })).toBe('greets');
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

  it('counts the logins of each certificate, not of each address', async () => {
    const answers: number[] = [];
    for (let count = 0; count < 6; count += 1) {
      answers.push((await ask('POST', 'auth/cert/login', { body: {} }, { from: `127.0.0.${20 + count}` })).status);
    }
    expect(answers.slice(-2)).toEqual([429, 429]);
    expect(answers[0]).toBe(200);
    expect((await ask('POST', 'auth/cert/login', { body: {} }, { identity: identities[3] })).status).toBe(400);
  });
});
