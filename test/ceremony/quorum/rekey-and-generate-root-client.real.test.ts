// Servers: openbao, vault, vault-1.21
import { describe } from 'vitest';
import { openPgp } from '../../../src/core/openpgp/keys.ts';
import { Secret } from '../../../src/core/secret.ts';
import { peersOf } from '../../support/ceremony.ts';
import { leaderIndex, sharedCluster } from '../../support/cluster.ts';
import { SERVER } from '../../support/server.ts';
import { testAnswers } from './server-responses.ts';

describe(`an operation on ${SERVER}`, () => {
  describe('on a real server', () => {
    const live = sharedCluster({ peers: 1 });
    testAnswers(async () => {
      const { cluster, rootToken, shares } = live();
      const peer = peersOf(cluster)[(await leaderIndex(cluster)) ?? 0];
      if (peer === undefined) throw new Error('no peer leads');
      const { binaryBase64: publicKey } = await openPgp.discardedKey();
      return { session: peer.session(Secret.fromText(rootToken)), shares, publicKey };
    });
  });
});
