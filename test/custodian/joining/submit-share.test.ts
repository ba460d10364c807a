import { expect, it } from 'vitest';
import { submitCustodianShare } from '../../../src/custodian/joining/submit-share.ts';
import { Secret } from '../../../src/core/secret.ts';
import type { Peer } from '../../../src/vault/cluster/peer.ts';
import { QuorumServers, theirs } from '../../support/quorum-server.ts';
import { shareOf } from '../../ceremony-protocol/roster/samples.ts';

it('says that a share was sent if the server rejects its nonce', async () => {
  const servers = new QuorumServers();
  servers.leader.rotation = theirs();
  const context = {
    cluster: { peers: servers.peers },
    signal: new AbortController().signal,
    login: (peer: Peer) => Promise.resolve(peer.session(Secret.fromText(servers.rootToken))),
  };
  const use = { use: 'root-key-only', share: 'current', purpose: 'rotate-root-key', nonce: 'another-nonce' } as const;
  await expect(submitCustodianShare(context as never, use, shareOf(servers.shares[0]!))).rejects.toMatchObject({
    code: 'not-ready',
    message: expect.stringContaining('Your share was sent, but not counted') as string,
    wasShareSent: true,
  });
});
