import { describe, expect, it } from 'vitest';
import type { VaultResponseWithTiming } from '../../../src/vault/http/client.ts';
import type { Peer, PeerSession } from '../../../src/vault/cluster/peer.ts';
import { openPeerSession } from '../../../src/vault/cluster/peer-session.ts';

const UNROUTED = { status: 404, body: null, errors: ['no handler for route "x". route entry not found.'] };
const UNSUPPORTED = { status: 404, body: null, errors: ['unsupported path'] };
const OK = { status: 200, body: {}, errors: [] };

/** A session whose server sends these replies in turn, and repeats the last one. */
function sessionReplying(namespace: string, ...replies: object[]): PeerSession {
  const call = () => Promise.resolve((replies.length > 1 ? replies.shift() : replies[0]) as VaultResponseWithTiming);
  const host = { peer: { name: 'peer' } as Peer, client: { call }, proveNamespaces: () => Promise.resolve() };
  return openPeerSession(host, undefined, namespace);
}

describe('a request in a namespace', () => {
  it.each(['sys/namespaces/child/seal-status', 'auth/token/lookup-self', 'identity/entity', 'cubbyhole/a'])(
    'waits until the standby has mounted %s',
    async (path) => {
      expect(await sessionReplying('team', UNROUTED, UNROUTED, OK).request('GET', path)).toBe(OK);
    },
  );

  it.each([
    ['an engine that is not mounted', 'team', 'secret/data/a', UNROUTED],
    ['a path that the server lacks', 'team', 'sys/unknown', UNSUPPORTED],
    ['the root namespace', '', 'sys/mounts', UNROUTED],
  ])('is not repeated for %s', async (_name, namespace, path, reply) => {
    expect(await sessionReplying(namespace, reply, OK).request('GET', path)).toBe(reply);
  });

  it('returns the refusal when its timeout is over', async () => {
    const session = sessionReplying('team', UNROUTED);
    expect(await session.request('GET', 'sys/mounts', undefined, { timeout: 100 })).toBe(UNROUTED);
  });
});
