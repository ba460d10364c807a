import { readFileSync } from 'node:fs';
import { request } from 'node:https';
import { describe, expect, it } from 'vitest';
import { callPeer, type LiveCluster } from '../../support/cluster.ts';
import { at } from '../../support/http.ts';
import { PASSWORD } from '../../support/password.ts';
import { SERVER } from '../../support/server.ts';
import { addUser, auditedServer, briefly, foundIn, logIn } from '../support.ts';

const HARMLESS = 'path "kv/data/app" { capabilities = ["read"] }';

/** Does the same many times, some at once. */
async function times(count: number, work: () => Promise<unknown>): Promise<void> {
  for (let done = 0; done < count; done += 20) {
    await Promise.all(Array.from({ length: Math.min(20, count - done) }, work));
  }
}

/** Tries to log in, one after the other: after a few the server locks the name, and answers otherwise. */
async function guess({ cluster }: LiveCluster, count: number, path: string, body: object): Promise<void> {
  for (let done = 0; done < count; done += 1) {
    expect((await callPeer(cluster, 0, 'POST', path, { body })).status).toBeGreaterThanOrEqual(400);
  }
}

/** A login with a password from another address of this machine, such as 127.0.9.1. */
function logInFrom({ cluster }: LiveCluster, localAddress: string, name: string): Promise<number> {
  return new Promise((resolve, reject) => {
    const { address } = cluster.peers[0]!;
    const ca = readFileSync(cluster.caFile);
    const options = { method: 'POST', ca, localAddress, agent: false };
    const sent = request(`${address}/v1/auth/userpass/login/${name}`, options, (reply) => {
      reply.resume();
      reply.on('end', () => {
        resolve(reply.statusCode ?? 0);
      });
    });
    sent.on('error', reject);
    sent.end(JSON.stringify({ password: PASSWORD }));
  });
}

describe(`misuse by hand, in the log of ${SERVER}`, () => {
  describe('of a real server', () => {
    const prepared = auditedServer(['mpc', 'mpc2']);

    it('finds who guesses a secret id, and nobody who mistypes a few times', async () => {
      const { live, call } = prepared();
      await call('POST', 'sys/auth/approle', { body: { type: 'approle' } });
      await call('POST', 'auth/approle/role/ci', { body: { token_policies: 'default' } });
      await call('POST', 'auth/approle/role/ci/secret-id');
      const role = at(await call('GET', 'auth/approle/role/ci/role-id'), 'data', 'role_id');
      const body = { role_id: role, secret_id: 'a guess' };
      expect(await foundIn(live, () => guess(live, 15, 'auth/approle/login', body))).toEqual([]);
      const found = await foundIn(live, () => guess(live, 25, 'auth/approle/login', body));
      expect(briefly(found)).toEqual(['guessing: 25 refused logins within ten minutes at auth/approle/login']);
      expect(found).toMatchObject([{ from: '127.0.0.1', count: 6 }]);
    });

    it('finds who guesses a password, and shows no name that may be one', async () => {
      const { live } = prepared();
      await addUser(live, 'bob', HARMLESS);
      const found = await foundIn(live, () => guess(live, 20, 'auth/userpass/login/bob', { password: 'a guess' }));
      // By the address, and by the name.
      expect(new Set(briefly(found))).toEqual(
        new Set(['guessing: 20 refused logins within ten minutes at auth/userpass/login']),
      );
      expect(JSON.stringify(found)).not.toContain('bob');
    });

    it('finds a login from a network that somebody never came from', async () => {
      const { live, call } = prepared();
      await addUser(live, 'carol', HARMLESS);
      await addUser(live, 'dave', HARMLESS);
      const found = await foundIn(live, async () => {
        await logIn(call, 'carol');
        expect(await logInFrom(live, '127.0.0.9', 'carol')).toBe(200);
        // The first place of each is learnt.
        expect(await logInFrom(live, '127.0.9.1', 'dave')).toBe(200);
        expect(await logInFrom(live, '127.0.9.1', 'carol')).toBe(200);
      });
      expect(found).toMatchObject([{ rule: 'new-network', who: 'userpass-carol', from: '127.0.9.1' }]);
    });

    it("finds one login at several nodes' shares, although its policies allow each", async () => {
      const { live, call } = prepared();
      const policy = 'path "+/data/treasury/envelopes" { capabilities = ["read"] }';
      const token = await addUser(live, 'quorate-shares-treasury-north', policy);
      const read = (mount: string) => call('GET', `${mount}/data/treasury/envelopes`, { token, status: 404 });
      expect(await foundIn(live, () => times(3, () => read('mpc')))).toEqual([]);
      const found = await foundIn(live, async () => {
        await read('mpc');
        await read('mpc2');
      });
      expect(briefly(found)).toEqual([
        'several-shares: key shares of 2 nodes of the wallet treasury, the last at mpc2/data/treasury/envelopes',
      ]);
    });

    it('finds bursts of refused calls and of credentials, before it has learnt what is normal', async () => {
      const { live, call } = prepared();
      const policy = 'path "auth/token/create" { capabilities = ["update"] }';
      const token = await addUser(live, 'erin', policy);
      // Over 500 refusals or 200 credentials always are an alert; they are counted to within a few per cent.
      const refused = await foundIn(live, () =>
        times(600, () => call('GET', 'mpc/data/secret', { token, status: 403 })),
      );
      expect(refused).toMatchObject([{ rule: 'spike', who: 'userpass-erin', labels: { kind: 'refusals' } }]);
      const made = await foundIn(live, () =>
        times(240, () => call('POST', 'auth/token/create', { body: { ttl: '1m' }, token })),
      );
      expect(made).toMatchObject([{ rule: 'spike', who: 'userpass-erin', labels: { kind: 'credentials' } }]);
    });
  });
});
