import pg from 'pg';
import { describe, expect, it } from 'vitest';
import { sharedBroker, type TestBroker } from '../../../support/broker.ts';
import { callPeer } from '../../../support/cluster.ts';
import { type Credential, credentialOf, revokeLease } from '../../../support/credential.ts';
import { SERVER } from '../../../support/server.ts';
import { waitUntil } from '../../../support/wait.ts';

/** What a job leaves running: whenever a session ends, the next one logs in. */
function startPool({ database }: TestBroker, as: Credential, size: number): { readonly stop: () => Promise<void> } {
  const { host, port } = database;
  const open = new Set<pg.Client>();
  let isOver = false;
  const worker = async (): Promise<void> => {
    while (!isOver) {
      const client = new pg.Client({ host, port, database: 'app', user: as.user, password: as.password });
      const ended = new Promise<void>((resolve) => {
        client.on('end', () => {
          resolve();
        });
      });
      client.on('error', () => undefined);
      await client.connect().then(
        async () => {
          open.add(client);
          await ended;
          open.delete(client);
        },
        () => undefined,
      );
    }
  };
  const workers = Array.from({ length: size }, worker);
  return {
    async stop() {
      isOver = true;
      await Promise.all([...open].map((client) => client.end()));
      await Promise.all(workers);
    },
  };
}

/** Sessions of roles that are gone. */
const LEFT = 'SELECT count(*)::int AS left FROM pg_stat_activity WHERE usename IS NULL AND usesysid IS NOT NULL';

describe(`a revocation by ${SERVER}`, () => {
  describe('in PostgreSQL', () => {
    const shared = sharedBroker({ engine: 'postgresql' });

    it('leaves no session of a pool that logs in all the time', async () => {
      const broker = shared();
      const { proxy, database } = broker;
      proxy.slow(5);
      for (let trial = 0; trial < 8; trial += 1) {
        const credential = await credentialOf(broker, trial % 2 === 0 ? 'migrate' : 'read');
        const pool = startPool(broker, credential, 6);
        const mine = `SELECT 1 FROM pg_stat_activity WHERE usename = '${credential.user}'`;
        await waitUntil('the pool is open', async () => (await database.sql(mine)).length > 2);
        const revoked = await revokeLease(broker, credential);
        expect(revoked.status, JSON.stringify(revoked.body)).toBe(204);
        const left = await database.sql(LEFT);
        await pool.stop();
        expect(left, `trial ${trial}`).toEqual([{ left: 0 }]);
      }
      proxy.slow(0);
    });

    it('leaves no login that was under way, and others alone', async () => {
      const broker = shared();
      const { database } = broker;
      const { host, port } = database;
      const credential = await credentialOf(broker, 'migrate');
      await database.sql("DROP ROLE IF EXISTS shop; CREATE ROLE shop LOGIN PASSWORD 'a password'");
      // The client says how long its login takes after its password was checked.
      const slowly = (as: { readonly user: string; readonly password: string }): Promise<unknown> => {
        const client = new pg.Client({ host, port, database: 'app', ...as, options: '-c post_auth_delay=5' });
        client.on('error', () => undefined);
        const working = client.connect().then(() => client.query('SELECT 1'));
        return working.then(
          () => client.end().then(() => 'in'),
          () => 'out',
        );
      };
      const logins = [slowly({ user: 'shop', password: 'a password' }), slowly(credential)];
      const underWay = `SELECT 1 FROM pg_locks WHERE locktype = 'object' AND classid = 'pg_database'::regclass
        AND pid NOT IN (SELECT pid FROM pg_stat_activity)`;
      await waitUntil('both logins are under way', async () => (await database.sql(underWay)).length === 2);
      expect((await revokeLease(broker, credential)).status).toBe(204);
      expect(await Promise.all(logins)).toEqual(['in', 'out']);
    });

    it('hands over what the user owns, in its own name too', async () => {
      const broker = shared();
      const { database } = broker;
      const credential = await credentialOf(broker, 'migrate');
      await database.sql('CREATE TABLE of_group (id int); RESET role; CREATE TABLE of_user (id int)', credential);
      await database.sql('RESET role; GRANT SELECT ON of_user TO app_read', credential);
      expect((await revokeLease(broker, credential)).status).toBe(204);
      const owners = "SELECT DISTINCT tableowner AS owner FROM pg_tables WHERE tablename LIKE 'of\\_%'";
      expect(await database.sql(owners)).toEqual([{ owner: 'app_owner' }]);
    });

    it.each(['NOLOGIN', 'DROP ROLE', 'commit'])('can be repeated when the answer to %s was lost', async (text) => {
      const broker = shared();
      const { database, proxy } = broker;
      const credential = await credentialOf(broker, 'migrate');
      const cut = proxy.cutAfter(text);
      const first = revokeLease(broker, credential);
      await cut;
      await first;
      const there = `SELECT rolcanlogin AS opens FROM pg_roles WHERE rolname = '${credential.user}'`;
      expect((await revokeLease(broker, credential)).status).toBe(204);
      expect(await database.sql(there)).toEqual([]);
      const lookup = await callPeer(broker.live.cluster, 0, 'POST', 'sys/leases/lookup', {
        token: broker.live.rootToken,
        body: { lease_id: credential.lease },
      });
      expect(lookup.status).toBe(400);
    });
  });
});
