import { describe } from 'vitest';
import { Secret } from '../../../src/core/secret.ts';
import { QuorumServers } from '../../support/quorum-server.ts';
import { testAnswers } from './server-responses.ts';

describe('an operation on the servers of unit tests', () => {
  testAnswers(() => {
    const servers = new QuorumServers();
    const session = servers.peer(0).session(Secret.fromText(servers.rootToken));
    return Promise.resolve({ session, shares: servers.shares, publicKey: btoa('A KEY') });
  });
});
