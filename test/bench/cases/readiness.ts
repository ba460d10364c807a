import { execFile } from 'node:child_process';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { generateKey } from 'openpgp';
import { renderYaml } from '../../../src/core/documents/yaml.ts';
import { at } from '../../support/http.ts';
import { waitUntil } from '../../support/wait.ts';
import type { Benchmark } from '../case.ts';
import { processSide } from '../process-side.ts';
import { environment, QUORATE } from '../quorate.ts';
import { startServers } from '../servers.ts';

const CLUSTERS = ['eu', 'us', 'asia'];
const WALLETS = Array.from({ length: 20 }, (_, number) => `wallet${number}`);
const NODES = ['north', 'south'];
const PUBLIC_KEY = '0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798';

/** Three clusters with snapshots, and 20 wallets with backups. The reference asks each cluster and wallet for its status. */
export const benchmark: Benchmark = {
  name: 'readiness',
  measures: [{ measure: 'time', unit: 'ms', goal: 5000, of: 'ours' }],
  runs: 3,
  async prepare() {
    const servers = await Promise.all(CLUSTERS.map(() => startServers({ peers: 1, shares: 1 })));
    const close = async (): Promise<void> => {
      await Promise.all(servers.map((one) => one.close()));
    };
    const [cwd, env] = [servers[0]?.folder ?? '', environment()];
    const write = (name: string, text: string): Promise<void> => writeFile(join(cwd, name), text, { mode: 0o600 });
    const run = async (...args: string[]): Promise<string> =>
      (await promisify(execFile)(QUORATE, args, { cwd, env })).stdout;
    try {
      await mkdir(join(cwd, 'backups'));
      const clusters: Record<string, object> = {};
      for (const [index, { cluster, rootToken }] of servers.entries()) {
        const name = CLUSTERS[index] ?? '';
        await write(`${name}.token`, rootToken);
        const peers = [{ name, address: cluster.peers[0]?.address }];
        clusters[name] = {
          peers,
          ca: cluster.caFile,
          auth: { method: 'token-file', file: `${name}.token` },
          snapshots: ['snapshots'],
        };
      }
      const nodes: Record<string, object> = {};
      for (const [index, node] of NODES.entries()) {
        const custodians = [];
        for (const name of [1, 2, 3].map((number) => `${node}${number}`)) {
          const { publicKey } = await generateKey({ userIDs: [{ name }], format: 'object' });
          await write(`${name}.asc`, publicKey.armor());
          custodians.push({ name, pgp: { file: `${name}.asc`, fingerprint: publicKey.getFingerprint() } });
        }
        // A node has one signing key, and a state file for each wallet.
        let key: unknown;
        for (const wallet of WALLETS)
          key = at(JSON.parse(await run('shares', 'enroll', wallet, '--home', node, '--format', 'json')), 'signingKey');
        nodes[node] = {
          'cluster': CLUSTERS[index],
          'signing-key': key,
          'backup': { threshold: 2, custodians, copies: ['backups'] },
        };
        await write(
          `${node}.json`,
          JSON.stringify({ scheme: 'opaque', index: index + 1, commitment: [PUBLIC_KEY], share: 'c2hhcmU=' }),
        );
      }
      await write(
        'quorate.yaml',
        renderYaml({ clusters, wallets: Object.fromEntries(WALLETS.map((name) => [name, { threshold: 2, nodes }])) }),
      );
      for (const name of CLUSTERS)
        await waitUntil('a snapshot is saved', () => run('snapshot', 'save', '--cluster', name).catch(() => undefined));
      for (const wallet of WALLETS) {
        await run('shares', 'setup', wallet, '--yes');
        await Promise.all([
          run('shares', 'refresh', wallet, '--next', '--wait', '60'),
          ...NODES.map((node) =>
            run(
              'shares',
              'put',
              wallet,
              '--node',
              node,
              '--home',
              node,
              '--from-json',
              '--share-file',
              `${node}.json`,
              '--wait',
              '60',
            ),
          ),
        ]);
      }
    } catch (error) {
      await close();
      throw error;
    }
    const commands = [
      ...CLUSTERS.map((name) => [QUORATE, 'status', '--cluster', name] as const),
      ...WALLETS.map((name) => [QUORATE, 'shares', 'status', name] as const),
    ];
    return {
      ours: processSide({ commands: [[QUORATE, 'readiness']], exits: [5], env, cwd }),
      reference: processSide({ commands, env, cwd }),
      close,
    };
  },
};
