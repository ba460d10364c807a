// Servers: openbao (a proxy answers as its older releases do)
import { describe, expect, it } from 'vitest';
import { RotationOperation } from '../../../src/ceremony-protocol/operations/rotation-api.ts';
import { Secret } from '../../../src/core/secret.ts';
import { peersOf } from '../../support/ceremony.ts';
import { sharedCluster } from '../../support/cluster.ts';
import { startCuttingProxy } from '../../support/cutting-proxy.ts';
import { codeOf } from '../../support/errors.ts';
import { olderOpenBao } from '../../support/other-versions.ts';
import { ceremonyToken, quorumCeremony } from '../../support/quorum.ts';
import { exists, expectDone, planOf } from '../../support/root-token.ts';

// The legacy paths of OpenBao 2.7.2 are those that its earlier releases had alone.
describe('OpenBao before 2.6', () => {
  const shared = sharedCluster({
    peers: 1,
    listener: 'disable_unauthed_rekey_endpoints = false\n  disable_unauthed_generate_root_endpoints = false',
  });

  it.each([
    { version: '2.3.1', rotation: 'sys/rekey' },
    { version: '2.5.1', rotation: 'sys/rotate/root' },
  ] as const)('generates root tokens on $version, and rotates by $rotation', async ({ version, rotation }) => {
    const live = shared();
    const token = await ceremonyToken(live);
    const proxy = await startCuttingProxy(live.cluster, 0, olderOpenBao(version));
    const peers = peersOf(live.cluster, proxy);
    const [peer] = peers;
    if (peer === undefined) throw new Error('no peer');
    expect(await peer.sealStatus()).toMatchObject({ flavour: 'openbao', version });

    const session = peer.session(Secret.fromText(token));
    const operation = await RotationOperation.on(session, 'rotate-root-key');
    expect(operation.path).toBe(rotation);
    const { nonce } = await operation.start({ shares: 1, threshold: 1, pgpKeys: [], backup: false });
    expect(await operation.cancel(nonce)).toMatchObject({ started: true });
    expect(await codeOf(peer.endpoint('namespaces'))).toBe('server-unsupported');

    const script = planOf();
    const ceremony = await quorumCeremony({ peers, token, script, givers: live.shares.slice(0, 2) });
    await ceremony.start();
    await expectDone(live, ceremony);
    expect(await exists(live, script)).toBe(true);
    expect(proxy.requests).toContain('PUT sys/generate-root/update');
  });
});
