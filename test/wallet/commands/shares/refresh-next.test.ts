import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { renderYaml } from '../../../../src/core/documents/yaml.ts';
import { serialiseShareStatusStatements } from '../../../../src/wallet/shares/kv-store.ts';
import type { PublishedShareStatusStatement } from '../../../../src/wallet/shares/share-version-state.ts';
import { temporaryFolder } from '../../../support/cluster.ts';
import { listen, SEAL_STATUS } from '../../../support/listener.ts';
import { quorateHere } from '../../../support/quorate.ts';
import { makeWorld } from '../../shares/simulated-wallet.ts';

/** The epoch that a KV store shows as settled (0 for an empty store), or a failed read. */
type StoreResponse = 0 | 1 | 2 | 'denied';

/** Runs the command against mock servers, which send their responses in order and then repeat the last one. */
async function refreshNext(responses: Record<'north' | 'south', readonly StoreResponse[]>) {
  const world = makeWorld(['north', 'south']);
  const statementsByEpoch: (readonly PublishedShareStatusStatement[])[] = [[]];
  for (const epoch of [1, 2]) {
    await world.stageAll(epoch);
    await world.settle(6);
    statementsByEpoch.push(world.north.disk.statements);
  }
  const clusters: Record<string, object> = {};
  const nodes: Record<string, object> = {};
  for (const name of ['north', 'south'] as const) {
    const pending = [...responses[name]];
    const server = await listen(({ method, url }, reply) => {
      if (url.includes('seal-status')) reply(200, SEAL_STATUS);
      else if (url.includes('sys/leader')) reply(200, { ha_enabled: false, is_self: true, leader_address: '' });
      else if (!url.endsWith('/statements')) reply(404, { errors: [] });
      else if (method === 'GET') {
        const response = (pending.length > 1 ? pending.shift() : pending[0]) ?? 'denied';
        if (response === 'denied') reply(403, { errors: ['permission denied'] });
        else {
          const data = serialiseShareStatusStatements(statementsByEpoch[response] ?? []);
          reply(200, { data: { data, metadata: { version: 1 } } });
        }
      } else reply(200, { data: { version: 2 } });
    });
    onTestFinished(() => server.close());
    clusters[name] = { auth: { method: 'token-file', file: 'token' }, peers: [{ name, address: server.address }] };
    nodes[name] = { 'cluster': name, 'signing-key': world.wallet.nodes.get(name) };
  }
  const cwd = await temporaryFolder();
  await writeFile(join(cwd, 'token'), 'test-token', { mode: 0o600 });
  await writeFile(join(cwd, 'quorate.yaml'), renderYaml({ clusters, wallets: { treasury: { threshold: 2, nodes } } }));
  const args = ['shares', 'refresh', 'treasury', '--next', '--wait', '20', '--format', 'json'];
  const { status, stdout } = await quorateHere(args, { cwd });
  return { status, ...(JSON.parse(stdout) as object) };
}

describe('shares refresh --next', () => {
  it.each([
    ['no KV store', ['denied', 1, 2], ['denied', 1, 2]],
    ['only an empty KV store', [0, 1, 2], ['denied', 1, 2]],
    ['only an up-to-date KV store', [1, 1, 2], ['denied', 1, 2]],
    ['every KV store', [1, 2], [1, 2]],
  ] as const)('waits for a new epoch if the first poll reads %s', async (_case, north, south) => {
    expect(await refreshNext({ north, south })).toMatchObject({ status: 0, committed: 2 });
  });

  it('fails if a KV store is never readable', async () => {
    expect(await refreshNext({ north: [1, 2], south: ['denied'] })).toMatchObject({ status: 2, committed: 2 });
  });
});
