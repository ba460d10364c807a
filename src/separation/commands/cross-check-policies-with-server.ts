import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { CommandContext } from '../../cli/command-context.ts';
import { QuorateError } from '../../core/errors.ts';
import type { CapabilityComparison, CapabilityQuery } from '../compare-capabilities-with-server.ts';
import type { ClusterPolicyExport } from '../cluster-policy-export-schema.ts';
import type { Peer } from '../../vault/cluster/peer.ts';
import { initialiseAndUnsealPeer } from '../../local-cluster/init-single-server.ts';

/**
 * Runs the capability queries on a temporary local server, one at a time for each product in the exports, and stops it.
 * @throws QuorateError `server-unsupported` if its version differs from the exports'; `program-missing`.
 */
export async function crossCheckWithTemporaryServer(
  context: CommandContext,
  exports: readonly ClusterPolicyExport[],
  queries: readonly CapabilityQuery[],
): Promise<CapabilityComparison> {
  return context.output.progress('checking the policies with a temporary server', async () => {
    const flavours = [...new Set(exports.map(({ flavour }) => flavour))];
    const comparisons: CapabilityComparison[] = [];
    for (const flavour of flavours) {
      const flavourExports = exports.filter((one) => one.flavour === flavour);
      const flavourQueries = queries.filter(({ world }) => world.export.flavour === flavour);
      comparisons.push(await crossCheckFlavour(context, flavour, flavourExports, flavourQueries));
    }
    return {
      asked: comparisons.reduce((sum, { asked }) => sum + asked, 0),
      disagreements: comparisons.flatMap(({ disagreements }) => disagreements),
    };
  });
}

async function crossCheckFlavour(
  context: CommandContext,
  flavour: ClusterPolicyExport['flavour'],
  exports: readonly ClusterPolicyExport[],
  queries: readonly CapabilityQuery[],
): Promise<CapabilityComparison> {
  const { signal } = context;
  const [{ startThrowawayCluster }, { compareCapabilitiesWithServer }, programs] = await Promise.all([
    import('../../local-cluster/cluster.ts'),
    import('../compare-capabilities-with-server.ts'),
    context.programs(),
  ]);
  const folder = await mkdtemp(join(tmpdir(), 'quorate-separation-'));
  try {
    const binary = await programs.findServer(flavour);
    const cluster = await startThrowawayCluster({ folder, binary, flavour, peers: 1, audit: false, signal });
    try {
      const [peer] = await context.peersOf(cluster.configFile, 'rehearsal');
      if (peer === undefined) throw new QuorateError('bug', 'the temporary server has no address to connect to');
      const session = await initialiseAndUnsealPeer(peer, signal);
      try {
        await assertSameServerVersion(peer, exports);
        return await compareCapabilitiesWithServer(session, queries);
      } finally {
        session.close();
      }
    } finally {
      await cluster.remove();
    }
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

async function assertSameServerVersion(peer: Peer, exports: readonly ClusterPolicyExport[]): Promise<void> {
  const { version, flavour } = await peer.sealStatus();
  const mismatched = exports.find((one) => one.version !== version || one.flavour !== flavour);
  if (mismatched === undefined) return;
  throw new QuorateError(
    'server-unsupported',
    `${mismatched.cluster} runs ${mismatched.flavour} ${mismatched.version}, but this machine has ${flavour} ${version}`,
    {
      hint: `Install the same version, and set ${flavour === 'openbao' ? 'QUORATE_BAO' : 'QUORATE_VAULT'} to its path.`,
    },
  );
}
