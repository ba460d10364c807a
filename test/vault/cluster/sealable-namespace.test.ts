import { describe, expect, it } from 'vitest';
import type { LoginResult } from '../../../src/vault/auth/login-request.ts';
import type { InitRequest, Peer } from '../../../src/vault/cluster/peer.ts';
import { scopePeersToNamespace } from '../../../src/vault/cluster/sealable-namespace.ts';

/** Creates a namespace at a server that sends this response. */
async function createNamespace(status: number, errors: readonly string[]): Promise<unknown> {
  const server = { name: 'peer', endpoint: () => Promise.resolve() } as unknown as Peer;
  const session = {
    peer: server,
    request: () => Promise.resolve({ status, errors, body: null }),
    inNamespace: (): unknown => session,
  };
  const logIn = (): Promise<LoginResult> => Promise.resolve({ session } as unknown as LoginResult);
  const [peer] = scopePeersToNamespace([server], 'team', { home: '', logIn }).peers;
  return peer?.initialise({ shares: 3, threshold: 2 } as InitRequest);
}

describe('the creation of a sealable namespace', () => {
  it.each([502, 503, 504])("warns that the shares may be lost after a proxy's status %i", async (status) => {
    await expect(createNamespace(status, [])).rejects.toMatchObject({
      code: 'server-error',
      hint: expect.stringContaining('cannot be recovered') as string,
    });
  });

  it("reports the server's own 503 as a sealed parent", async () => {
    await expect(createNamespace(503, ['namespace is sealed'])).rejects.toMatchObject({
      code: 'not-ready',
      hint: expect.stringContaining('Unseal the parent') as string,
    });
  });
});
