import { once } from 'node:events';
import { createServer } from 'node:net';
import { describe, expect, it } from 'vitest';
import type { SnapshotFile } from '../../../src/ceremony/snapshot/load.ts';
import { checkOldClusterStopped } from '../../../src/ceremony/snapshot/check-original-cluster-stopped.ts';
import { reserveFreePorts } from '../../../src/local-cluster/ports.ts';
import type { Peer } from '../../../src/vault/cluster/peer.ts';

const snapshot = (raftAddresses: readonly string[], addresses: readonly string[] = []): SnapshotFile =>
  ({ raftAddresses, manifest: { addresses } }) as unknown as SnapshotFile;

function check(file: SnapshotFile, peer: object): ReturnType<typeof checkOldClusterStopped> {
  const peers = [{ name: 'vault-0', address: 'https://vault-0.example:8200', settings: {}, ...peer } as Peer];
  return checkOldClusterStopped(
    file,
    { name: 'prod', peers },
    peers.map((one) => ({ peer: one, state: 'uninitialised' })),
  );
}

describe('checkOldClusterStopped', () => {
  it("finds a sealed old server by the manifest's address, unless the new server has that address", async () => {
    const [raftPort, apiPort] = await reserveFreePorts(2);
    const server = createServer((socket) => socket.destroy());
    await once(server.listen(apiPort, '127.0.0.1'), 'listening');
    const address = `https://127.0.0.1:${apiPort}`;
    const file = snapshot([`127.0.0.1:${raftPort}`], [address]);
    const findings = [await check(file, {}), await check(file, { address })];
    server.close();
    expect(findings).toMatchObject([{ code: 'old-cluster', severity: 'error' }, { severity: 'ok' }]);
  });

  it('does not take servers for stopped that lie behind a proxy', async () => {
    const finding = await check(snapshot(['old.example:8201']), { settings: { proxy: {} } });
    expect(finding).toMatchObject({ code: 'old-cluster-unknown', severity: 'error' });
  });

  it('does not take a pod for the old pod of the same name, which may be in another Kubernetes cluster', async () => {
    const finding = await check(snapshot(['vault-0.vault-internal:8201']), { settings: { pod: {} } });
    expect(finding).toMatchObject({ code: 'old-cluster-unknown', severity: 'error' });
  });

  it('takes a host for stopped whose server answers without data', async () => {
    expect(await check(snapshot(['vault-0.example:8201']), { settings: { proxy: {} } })).toMatchObject({
      severity: 'ok',
    });
  });
});
