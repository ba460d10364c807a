// Servers: none
import { utimes, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createServer as createTls } from 'node:tls';
import { beforeAll, describe, expect, it } from 'vitest';
import { loadConfig } from '../../src/config/config.ts';
import { renderYaml } from '../../src/core/documents/yaml.ts';
import { resolveEdgeProxyTopology } from '../../src/edge/proxy-topology.ts';
import { renderHaproxyConfig } from '../../src/edge/haproxy-config.ts';
import { probeTlsHandshake } from '../../src/edge/connection-probes.ts';
import { generateClusterCertificates } from '../../src/local-cluster/certificates.ts';
import { reserveFreePorts } from '../../src/local-cluster/ports.ts';
import { atThisEnd } from '../support/at-end.ts';
import { temporaryFolder } from '../support/cluster.ts';
import { startHaproxy, type TestHaproxy } from '../support/haproxy.ts';
import { countryDatabase } from '../support/mmdb.ts';
import { quorate } from '../support/quorate.ts';

/** Who can be refused: addresses of this machine. */
const [LISTED, ABROAD, OWN, OTHER] = ['127.1.0.1', '127.2.0.1', '127.3.0.1', '127.4.0.1'] as const;

describe('quorate edge refresh', () => {
  let folder: string;
  let haproxy: TestHaproxy;
  let frontend: number;
  const inFolder = (name: string): string => join(folder, name);

  beforeAll(async () => {
    folder = await temporaryFolder();
    const [port = 0, behind = 0, leader = 0] = await reserveFreePorts(3);
    frontend = port;
    const { peers } = await generateClusterCertificates(['server']);
    const server = createTls({ cert: peers[0]?.certificate, key: peers[0]?.key.exposeText() });
    server.on('tlsClientError', () => undefined);
    server.listen(behind, '127.0.0.1');
    atThisEnd(() => server.close());
    const config = {
      clusters: { prod: { peers: [{ name: 'a', address: `https://127.0.0.1:${port}` }] } },
      edge: {
        prod: {
          'listen': '127.0.0.1',
          'leader-port': leader,
          'servers': { a: { address: '127.0.0.1', port: behind } },
          'networks': [{ network: '127.3.0.0/16' }],
          'refuse': {
            lists: { reputation: { file: 'reputation.txt', oldest: '1h' } },
            countries: { database: 'countries.mmdb', not: ['XA'] },
          },
        },
      },
    };
    await writeFile(inFolder('quorate.yaml'), renderYaml(config));
    const read = await loadConfig(inFolder('quorate.yaml'));
    const text = renderHaproxyConfig(resolveEdgeProxyTopology(read, 'prod', read.clusters['prod']!));
    haproxy = await startHaproxy(text.replaceAll(' send-proxy-v2', ''));
  });

  const run = async () => {
    const args = ['--file', join(haproxy.folder, 'refused.map'), '--socket', haproxy.socket, '--format', 'json'];
    const { status, stdout } = await quorate(['edge', 'refresh', ...args], { cwd: folder });
    const { findings } = JSON.parse(stdout) as { findings: { level: string; about: string }[] };
    return { status, faults: findings.filter(({ level }) => level === 'fault').map(({ about }) => about) };
  };
  const letIn = async () => {
    const all = [LISTED, ABROAD, OWN, OTHER];
    const seen = await Promise.all(all.map((from) => probeTlsHandshake('127.0.0.1', frontend, { from })));
    return all.filter((_, index) => seen[index] === 'greets');
  };

  it('refuses listed addresses and countries without a reload, and never the own networks', async () => {
    expect(await letIn()).toEqual([LISTED, ABROAD, OWN, OTHER]);
    await writeFile(inFolder('reputation.txt'), `# today\n${LISTED}\n${OWN}\n0.0.0.0/0\n`);
    await writeFile(inFolder('countries.mmdb'), countryDatabase({ '127.2.0.0/16': 'XA', '127.4.0.0/16': 'XB' }));
    expect(await run()).toEqual({ status: 0, faults: [] });
    expect(await letIn()).toEqual([OWN, OTHER]);
    expect(await probeTlsHandshake('127.0.0.1', frontend, { from: '127.0.0.254' })).toBe('closes');
  });

  it('goes on with what a broken list said last, and names it', async () => {
    await writeFile(inFolder('reputation.txt'), '<html>not found</html>\n');
    await writeFile(inFolder('countries.mmdb'), 'half a download');
    expect(await run()).toEqual({ status: 5, faults: ['list "reputation"', 'list "countries"'] });
    expect(await letIn()).toEqual([OWN, OTHER]);
  });

  it('names a stale list, and takes many entries in one step', async () => {
    const many = Array.from({ length: 50_000 }, (_, index) => `10.${index >> 8}.${index & 255}.1`);
    await writeFile(inFolder('reputation.txt'), [...many, OTHER].join('\n'));
    await utimes(inFolder('reputation.txt'), 0, 0);
    await writeFile(inFolder('countries.mmdb'), countryDatabase({ '127.2.0.0/16': 'XA' }));
    expect(await run()).toEqual({ status: 5, faults: ['list "reputation"'] });
    expect(await letIn()).toEqual([LISTED, OWN]);
  });

  it('says so where no HAProxy answers, and has written the list for its start', async () => {
    await haproxy.stop();
    expect(await run()).toEqual({ status: 5, faults: ['list "reputation"', 'HAProxy'] });
  });

  it('reads its own map file, which may be larger than any one list', async () => {
    const line = `2001:db8:1111:2222:3333:4444:5555:6666 ${'a'.repeat(63)}\n`;
    await writeFile(join(haproxy.folder, 'refused.map'), line.repeat(Math.ceil((65 << 20) / line.length)));
    expect(await run()).toEqual({ status: 5, faults: ['list "reputation"', 'HAProxy'] });
  });
});
