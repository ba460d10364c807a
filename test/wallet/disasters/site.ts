import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import type { ServerName } from '../../servers.ts';
import { atThisEnd } from '../../support/at-end.ts';
import { callPeer, initialisedCluster, type LiveCluster, temporaryFolder } from '../../support/cluster.ts';
import { gnupgHome } from '../../support/gnupg.ts';
import { sessionAt } from '../../support/session.ts';
import { waitUntil } from '../../support/wait.ts';

export const NODES = ['north', 'south'] as const;
export type NodeName = (typeof NODES)[number];
/** West joins a wallet in a resharing. */
export type AnyNodeName = NodeName | 'west';

export const CUSTODIANS: Readonly<Record<AnyNodeName, readonly string[]>> = {
  north: ['anna', 'bert', 'cora'],
  south: ['dora', 'emil', 'finn'],
  west: ['gina', 'hugo', 'ines'],
};

interface Custodian {
  readonly name: string;
  readonly pgp: { readonly file: string; readonly fingerprint: string };
}

/** The clusters and custodians that the wallets of all disasters on one server share. They last until `endAll`. */
export interface Site {
  readonly clusters: Readonly<Record<NodeName, LiveCluster>>;
  readonly custodians: readonly Custodian[];
  /** The GnuPG home with the custodians' private keys. */
  readonly gnupg: string;
  startCluster(): Promise<LiveCluster>;
  /** Runs one setup at a time, because two would both try to create the mounts. */
  inTurn<T>(setup: () => Promise<T>): Promise<T>;
}

export async function createSite(server: ServerName): Promise<Site> {
  const startCluster = (): Promise<LiveCluster> => initialisedCluster({ server, peers: 1, audit: false });
  const [north, south] = await Promise.all([startCluster(), startCluster()]);
  const gnupg = await gnupgHome();
  atThisEnd(() => gnupg.remove());
  const folder = await temporaryFolder();
  const custodians: Custodian[] = [];
  for (const name of Object.values(CUSTODIANS).flat()) {
    const fingerprint = await gnupg.generate(name, 'future-default', 'default');
    const file = join(folder, `${name}.pgp`);
    await writeFile(file, await gnupg.exportKey(fingerprint));
    custodians.push({ name, pgp: { file, fingerprint } });
  }
  let queue: Promise<unknown> = Promise.resolve();
  return {
    clusters: { north, south },
    custodians,
    gnupg: gnupg.path,
    startCluster,
    inTurn(setup) {
      const result = queue.then(setup);
      queue = result.catch(() => undefined);
      return result;
    },
  };
}

/** Takes a Raft snapshot, and returns the function that restores it. */
export async function takeSnapshot(live: LiveCluster): Promise<() => Promise<void>> {
  const session = sessionAt(live);
  const chunks: Buffer[] = [];
  const { size } = await session.download('sys/storage/raft/snapshot', (chunk) => {
    chunks.push(Buffer.from(chunk));
    return Promise.resolve();
  });
  // The server answers a restore before it has finished. This policy is newer than the snapshot, and vanishes with it.
  const marker = 'sys/policies/acl/after-the-snapshot';
  await session.write(marker, { policy: 'path "none" { capabilities = ["deny"] }' });
  return async () => {
    await session.upload('sys/storage/raft/snapshot', { size, chunks: () => Readable.from(chunks) });
    await waitUntil('the cluster has restored its snapshot', async () => {
      const reply = await callPeer(live.cluster, 0, 'GET', marker, { token: live.rootToken }).catch(() => undefined);
      return reply?.status === 404;
    });
  };
}
