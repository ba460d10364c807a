import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import type { ThrowawayCluster } from '../../../src/local-cluster/cluster.ts';
import { atThisEnd } from '../../support/at-end.ts';
import { type CertificateChain, makeChain } from '../../support/certificate-chain.ts';
import { freshCluster, temporaryFolder } from '../../support/cluster.ts';
import { listen, type Listener, SEAL_STATUS } from '../../support/listener.ts';
import { errorCode, quorate, startQuorate } from '../../support/quorate.ts';

/** A server that is reached wrongly, or is another one: what is said names the fix for just that. */

let cwd: string;
let cluster: ThrowawayCluster;
const listeners: Listener[] = [];
atThisEnd(async () => {
  await Promise.all(listeners.splice(0).map((listener) => listener.close()));
});

beforeAll(async () => {
  [cwd, cluster] = await Promise.all([temporaryFolder(), freshCluster({ peers: 2 })]);
});

/** The fault of the only server, as `status` has it. */
async function faultAt(address: string, env: Readonly<Record<string, string>> = {}): Promise<string> {
  const { stdout } = await quorate(['status', '--address', address, '--format', 'json'], { cwd, env });
  const { peers } = JSON.parse(stdout) as { peers: { fault?: { code: string; message: string; hint: string } }[] };
  const fault = peers[0]?.fault;
  return fault === undefined ? 'none' : `${fault.code}: ${fault.message}. ${fault.hint}`;
}

describe('a certificate', () => {
  let good: CertificateChain;
  beforeAll(async () => {
    good = await makeChain('localhost', [-1, 1]);
    await Promise.all((['root', 'issuing'] as const).map((name) => writeFile(join(cwd, `${name}.pem`), good[name])));
  });

  async function serve({ server, key }: CertificateChain): Promise<string> {
    const listener = await listen(
      (_seen, reply) => {
        reply(200, SEAL_STATUS);
      },
      { tls: { cert: server, key } },
    );
    listeners.push(listener);
    return listener.address.replace('127.0.0.1', 'localhost');
  }

  it('is good when its root is known, or the authority that issued it alone, from a file or a variable', async () => {
    const address = await serve(good);
    for (const name of ['root', 'issuing'] as const) {
      expect(await faultAt(address, { BAO_CACERT: join(cwd, `${name}.pem`) })).toMatch(/^none|sys.health/);
      expect(await faultAt(address, { VAULT_CACERT_BYTES: good[name] })).toMatch(/^none|sys.health/);
    }
    expect(await faultAt(address)).toMatch(/^server-identity: .*signed by an untrusted CA.*BAO_CACERT/);
  });

  it('is good when the machine trusts its authority', async () => {
    const address = await serve(good);
    const ended = await startQuorate(['status', '--address', address], {
      cwd,
      env: { SSL_CERT_FILE: join(cwd, 'root.pem') },
      launcher: true,
    }).ended;
    expect(ended.stdout).not.toMatch(/certificate/);
  });

  it.each([
    ['has expired', 'localhost', [-5, -2], /expired on \d{4}-\d\d-\d\d\. Renew the certificate/],
    [
      'is not valid yet',
      'localhost',
      [2, 5],
      /not valid yet \(valid from \d{4}-\d\d-\d\d\)\. Check this machine's clock/,
    ],
    ['is for another name', 'vault.test', [-1, 1], /for other names: vault\.test\. Use one of these .*server-name/],
  ] as const)('that %s is named so', async (_what, name, days, said) => {
    const chain = await makeChain(name, days);
    const fault = await faultAt(await serve(chain), { BAO_CACERT_BYTES: chain.root });
    expect(fault).toMatch(said);
    expect(fault).not.toMatch(/\bCA\b/);
  });
});

describe('an address', () => {
  const addressOf = (): string => cluster.peers[0]?.address ?? '';
  const env = (): Record<string, string> => ({ BAO_CACERT: cluster.caFile });

  it('that was copied from a browser or an example is that of the server', async () => {
    for (const copied of ['/ui/', '/ui/vault/auth?with=token', '/v1', '/v1/sys/health'])
      expect(await faultAt(`${addressOf()}${copied}`, env())).toBe('none');
  });

  it('with a path too much is refused with the right one', async () => {
    expect(await faultAt(`${addressOf()}/bao`, env())).toMatch(new RegExp(`/bao\\. Remove .*: ${addressOf()}$`));
    // Nothing is found there, which would look like an empty server.
    const args = ['db', 'leases', '--address', `${addressOf()}/bao`];
    const leases = await quorate(args, { cwd, env: { ...env(), BAO_TOKEN: 'root' } });
    expect([leases.status, errorCode(leases)]).toEqual([2, 'server-response']);
  });

  it('by http of a server for https, and the other way round, are told apart', async () => {
    const plain = addressOf().replace('https', 'http');
    expect(await faultAt(plain)).toMatch(new RegExp(`expects https, .*: ${addressOf()}$`));
    const { address } = await page(200);
    expect(await faultAt(address.replace('http', 'https'))).toMatch(/does not use TLS\. .*http:\/\//);
  });

  it.each([200, 403, 404, 502])('at which a proxy answers with a page (status %i) is called that', async (status) => {
    expect(await faultAt((await page(status)).address)).toMatch(/load balancer/);
  });

  it('whose host does not resolve, or whose port is closed, is told apart', async () => {
    expect(await faultAt('https://vault.invalid:8200')).toMatch(/host name that/);
    expect(await faultAt('https://127.0.0.1:9')).toMatch(/refused the connection\. .*port/);
  });

  async function page(status: number): Promise<Listener> {
    const listener = await listen((_seen, reply) => {
      reply(status, '<html>Welcome</html>', { 'Content-Type': 'text/html' });
    });
    listeners.push(listener);
    return listener;
  }
});

it('asks all peers of quorate.yaml whatever VAULT_ADDR says, and tells so beside the result', async () => {
  const peers = cluster.peers.map(({ name, address }) => ({ name, address }));
  await writeFile(join(cwd, 'quorate.yaml'), JSON.stringify({ clusters: { prod: { peers, ca: cluster.caFile } } }));
  const status = async (VAULT_ADDR: string): Promise<{ stderr: string; names: readonly string[] }> => {
    const { stdout, stderr } = await quorate(['status', '--format', 'json'], { cwd, env: { VAULT_ADDR } });
    return { stderr, names: (JSON.parse(stdout) as { peers: { name: string }[] }).peers.map(({ name }) => name) };
  };
  const names = peers.map(({ name }) => name);
  expect(await status(peers[1]?.address ?? '')).toEqual({ stderr: '', names });
  const stderr = 'using  prod from quorate.yaml; ignoring VAULT_ADDR\n';
  expect(await status('https://127.0.0.1:9')).toEqual({ stderr, names });
});
