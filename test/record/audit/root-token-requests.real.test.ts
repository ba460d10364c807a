import { expect, describe, it } from 'vitest';
import type { Peer } from '../../../src/vault/cluster/peer.ts';
import { at } from '../../support/http.ts';
import type { RecordVerificationJson } from '../../../src/record/verify.ts';
import { peersOf } from '../../support/ceremony.ts';
import { sharedCluster, callPeer } from '../../support/cluster.ts';
import { quorate } from '../../support/quorate.ts';
import { quorumCeremony, ceremonyToken } from '../../support/quorum.ts';
import { planOf } from '../../support/root-token.ts';

const shared = sharedCluster({ peers: 1 });

/** Runs a root token ceremony whose machine also uses the token for `misuse`, and verifies it against the audit log. */
async function verifyAfter(misuse: (token: string, planned: string) => Promise<void>): Promise<readonly string[]> {
  const live = shared();
  const { cluster } = live;
  const script = planOf();
  const planned = String(at(script['plan'], 1, 'path'));
  const peers = peersOf(cluster).map((peer): Peer => ({
    ...peer,
    session(token) {
      const session = peer.session(token);
      const text = token?.exposeText() ?? '';
      return {
        ...session,
        async write(path, ...rest) {
          const written = await session.write(path, ...rest);
          if (path === planned) await misuse(text, planned);
          return written;
        },
      };
    },
  }));
  const ceremony = await quorumCeremony({
    peers,
    token: await ceremonyToken(live),
    script,
    givers: live.shares.slice(0, 2),
  });
  const { folder } = await ceremony.start();
  const args = ['ceremony', 'verify', folder, '--audit', cluster.peers[0]!.auditFile, '--format', 'json'];
  const { audit, findings } = JSON.parse((await quorate(args, { cwd: folder })).stdout) as RecordVerificationJson;
  const unplanned = (audit?.unplanned ?? []).map(
    ({ token, operation, path }) => `${token} ${operation} ${path === planned ? 'PLANNED' : path}`,
  );
  expect(findings.filter(({ outcome, text }) => outcome === 'fail' && text.startsWith('not in the plan'))).toHaveLength(
    unplanned.length,
  );
  expect(findings.some(({ outcome, text }) => outcome === 'ok' && text.includes("only the plan's requests"))).toBe(
    unplanned.length === 0,
  );
  return unplanned;
}

describe("the audit log of a ceremony's root token", () => {
  it('has nothing but the plan after an honest ceremony', async () => {
    expect(await verifyAfter(() => Promise.resolve())).toEqual([]);
  });

  it('shows each other request, also of a token made from a token made from it', async () => {
    const { cluster } = shared();
    const create = async (token: string): Promise<string> => {
      const body = { policies: ['operations'] };
      return String(
        at(
          (await callPeer(cluster, 0, 'POST', 'auth/token/create-orphan', { token, body })).body,
          'auth',
          'client_token',
        ),
      );
    };
    const body = { policy: 'path "*" { capabilities = ["read", "update", "sudo"] }' };
    await callPeer(cluster, 0, 'PUT', 'sys/policies/acl/operations', { token: shared().rootToken, body });
    const unplanned = await verifyAfter(async (token, planned) => {
      await callPeer(cluster, 0, 'GET', 'sys/key-status', { token });
      await callPeer(cluster, 0, 'PUT', planned, {
        token,
        body: { policy: 'path "app/*" { capabilities = ["read"] }' },
      });
      await callPeer(cluster, 0, 'GET', 'sys/mounts', { token: await create(await create(token)) });
    });
    expect(unplanned).toEqual([
      'root read sys/key-status',
      'root update PLANNED',
      'root update auth/token/create-orphan',
      'derived update auth/token/create-orphan',
      'derived read sys/mounts',
    ]);
  });
});
